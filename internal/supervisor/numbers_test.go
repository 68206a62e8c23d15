package supervisor

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

func TestNumbersOutliveTheirProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "adverts")
	open := func() Numbers {
		t.Helper()
		n, err := OpenNumbers(path)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	first := open()
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		t.Fatal(err)
	}
	const blockSize = 512
	if reserved := file.Blocks * blockSize; reserved < file.Size {
		t.Errorf("%d of %d bytes are reserved: a full disk would end the speaker", reserved, file.Size)
	}
	own := first.Place("")
	own.Store(1)
	next := open()
	if got := next.Place("").Load(); got != 1 {
		t.Errorf("the next process reads %d, want 1", got)
	}
	own.Store(2)
	if got := next.Place("").Load(); got != 2 {
		t.Errorf("another process reads %d while both run, want 2", got)
	}
	for i := range uint64(3 * maxNumbers) { // more than fit
		name := strconv.FormatUint(i, 10)
		next.Place(name).Store(i + 3) // never the value of own
	}
	if got := own.Load(); got != 2 {
		t.Errorf("a full file has changed a number from 2 to %d", got)
	}
	if err := os.Truncate(path, 100); err != nil {
		t.Fatal(err)
	}
	damaged := open()
	if got := damaged.Place("unknown").Load(); got != 0 {
		t.Errorf("a damaged file has %d for a new name", got)
	}
}

// A reboot empties the run directory. Saved numbers never replace newer ones.
func TestNumbersAreRestoredAfterAReboot(t *testing.T) {
	open := func() Numbers {
		n, err := OpenNumbers(filepath.Join(t.TempDir(), "adverts"))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := open()
	after := open()
	before.Place("heard").Store(7)
	before.Place("both").Store(8)
	after.Place("both").Store(9)
	after.Restore(before.All())
	heard := after.Place("heard").Load()
	both := after.Place("both").Load()
	if heard != 7 || both != 9 {
		t.Errorf("restored %d and %d, want 7 and 9", heard, both)
	}
	var withoutFile Numbers // the file could not be opened
	withoutFile.Restore(before.All())
	if withoutFile.Place("").Load() != 0 {
		t.Error("without a file, a new place is not zero")
	}
}
