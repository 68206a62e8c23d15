package script

import (
	"os"
	"strings"
	"sync"
)

const ownOOMScore = "/proc/self/oom_score_adj"

// oomProtection manages this process's negative oom_score_adj, which a script must not inherit. Otherwise, when a
// script eats all memory, the OOM killer spares it and kills the proxy instead.
//
// Resetting the script's score after it has started isn't enough: by then a shell may have forked children that keep
// the old score, and in the sandbox we can't write to another user's files in /proc. Go can't run code between fork
// and exec either. So we drop our own protection for the moment it takes to start the script. Restoring it needs no
// capability, because the kernel always lets a process return to the score that its service manager gave it.
type oomProtection struct {
	mu       sync.Mutex
	starting int    // how many scripts are being started
	saved    string // the score to restore; empty unless the protection is suspended
	// file stays open, because starting a script as another user makes root the owner of our files in /proc.
	file *os.File
}

var protection oomProtection

// suspend makes new child processes start with a score of 0 until the matching call to resume. It returns an error if
// this process is protected but can't change its own score, as when it runs with file capabilities instead of as root.
func (p *oomProtection) suspend() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starting++
	if p.saved != "" {
		return nil
	}
	score, err := os.ReadFile(ownOOMScore)
	if err != nil || !strings.HasPrefix(string(score), "-") {
		return nil
	}
	if p.file == nil {
		if p.file, err = os.OpenFile(ownOOMScore, os.O_WRONLY, 0); err != nil {
			return err
		}
	}
	if _, err := p.file.WriteString("0"); err != nil {
		return err
	}
	p.saved = string(score)
	return nil
}

// resume restores the protection once no other script is being started.
func (p *oomProtection) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starting--
	if p.starting > 0 || p.saved == "" {
		return
	}
	if _, err := p.file.WriteString(p.saved); err == nil { // after an error, the next script tries again
		p.saved = ""
	}
}
