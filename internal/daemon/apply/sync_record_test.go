package apply

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// After a crash without the record, the next director would take our daemons for those of another program.
func TestRecordOfSyncDaemonsExistsWhileItIsReplaced(t *testing.T) {
	a := &Applier{runDir: t.TempDir()}
	record := func(id uint8) error {
		daemon := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: "eth0", ID: id}
		return a.recordSyncs([]ipvsctl.SyncDaemon{daemon})
	}
	testenv.Must(t, record(1))

	replaced := make(chan error, 1)
	go func() { replaced <- record(2) }()
	stillReplacing := func() bool { return len(replaced) == 0 }
	var statErr error
	for stillReplacing() && statErr == nil {
		_, statErr = os.Stat(syncsPath(a.runDir))
	}
	testenv.Must(t, <-replaced)
	testenv.Must(t, statErr)

	testenv.Must(t, a.recordSyncs(nil))
	_, err := os.Stat(syncsPath(a.runDir))
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the record without daemons: %v, want it removed", err)
	}
}
