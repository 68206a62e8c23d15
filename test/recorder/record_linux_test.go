//go:build machines

package recorder

import (
	"encoding/base64"
	"flag"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var release = flag.String("release", "", "the `number` of the release in HALDIR_BINARY")

// A story for certain fields waits for them, so it fails if the release does not write them.
var stories = map[string]func(*pair){
	mainStory:      playMain,
	"refused":      playRefused,
	"drill":        playDrill,
	"handed":       playHanded,
	"busy":         playBusy,
	"patient":      playPatient,
	"many":         playMany,
	"crash-loop":   playCrashLoop,
	"conntrack":    playConntrack,
	"failed":       playFailed,
	"removed":      playRemoved,
	"members":      playMembers,
	"paused":       playPaused,
	"anycast":      playAnycast,
	"lost-route":   playLostRoute,
	"missing-port": playMissingPort,
	"serving":      playServing,
}

// TestRecord plays the stories that the arguments name, or those that the release needs.
func TestRecord(t *testing.T) {
	testenv.GuestOnly(t, "limits the conntrack table")
	testenv.IPVS(t)
	known := slices.Sorted(maps.Keys(stories))
	selected := flag.Args()
	if len(selected) == 0 {
		var withoutStory []string
		selected, withoutStory = storiesOf(*release, formats.Listed())
		for _, line := range withoutStory {
			t.Logf("%s is new, and the subject of no story: write one, unless main or drill records it", line)
		}
	}
	for _, name := range selected {
		if stories[name] == nil {
			t.Fatalf("unknown story %q: use one of %v", name, known)
		}
	}
	for _, name := range selected {
		t.Run(name, func(t *testing.T) { stories[name](newPair(t, name)) })
	}
}

// save prints a file for the testdata of a package. test/scripts/record-release writes it.
func save(pkg, name, content string) {
	target := path.Join(pkg, "testdata/releases", *release, name)
	fmt.Println("recorded", target, base64.StdEncoding.EncodeToString([]byte(content)))
}

// saveFor saves a file of the node for the testdata of a package.
func (n *node) saveFor(pkg, name string) { save(pkg, path.Base(name), n.awaitFile(name)) }

// save saves a file of the story for the tests of the director.
func (p *pair) save(name, content string) {
	if p.story != mainStory {
		name = path.Join("stories", p.story, name)
	}
	save("internal/daemon/director", name, content)
}

func (p *pair) saveLines(name string, lines []string) { p.save(name, strings.Join(lines, "\n")+"\n") }

// saveAll saves the status of lvs1 once it contains all texts. It then saves its folders, and the datagrams.
func (p *pair) saveAll(texts ...string) {
	p.save("status.json", p.lvs1.awaitStatus(texts...))
	p.saveFolders()
	p.saveDatagrams()
}

// saveFolders saves the run and state directories of lvs1.
func (p *pair) saveFolders() {
	ofOtherPackages := []string{"run/sysctls.json", "run/drill.json", "state/partners.json", "state/moves.json"}
	for _, pattern := range []string{"run/in-force", "*/*.json", "state/events.jsonl", "state/drills/*.json"} {
		files, err := filepath.Glob(filepath.Join(p.lvs1.Disk, pattern))
		testenv.Must(p, err)
		for _, file := range files {
			name := strings.TrimPrefix(file, p.lvs1.Disk+"/")
			if !slices.Contains(ofOtherPackages, name) {
				p.save(name, p.lvs1.awaitFile(name))
			}
		}
	}
}

// saveDatagrams saves a sample of the messages between the directors.
func (p *pair) saveDatagrams() {
	p.saveLines("directors.jsonl", slices.Concat(sample(p, p.lvs1.peerMessages()), sample(p, p.lvs2.peerMessages())))
}

// saveProcessMessages saves a sample of the messages between the processes of lvs1.
func (p *pair) saveProcessMessages() {
	p.saveLines("processes.jsonl", sample(p, p.lvs1.processMessages()))
}
