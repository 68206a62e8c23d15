package conntrack

import (
	"strings"
	"testing"
)

func TestTableIsFullInItsLastPercent(t *testing.T) {
	tests := map[Table]bool{
		{}:          false,
		{Count: 5}:  false,
		{989, 1000}: false,
		{990, 1000}: true,
		{59, 60}:    false,
		{60, 60}:    true,
		{70, 60}:    true,
	}
	for table, full := range tests {
		if err := table.Full(); (err != nil) != full {
			t.Errorf("%+v: got %v, want full: %v", table, err, full)
		}
	}
	err := (Table{60, 60}).Full()
	if !strings.Contains(err.Error(), "nf_conntrack_max=240") {
		t.Errorf("the remedy does not raise the limit: %v", err)
	}
}
