package conntrack

import (
	"strings"
	"testing"
)

func TestTableIsFullInItsLastPercent(t *testing.T) {
	tests := map[Table]bool{
		{}:                        false,
		{Count: 5}:                false,
		{Count: 989, Limit: 1000}: false,
		{Count: 990, Limit: 1000}: true,
		{Count: 59, Limit: 60}:    false,
		{Count: 60, Limit: 60}:    true,
		{Count: 70, Limit: 60}:    true,
	}
	for table, wantFull := range tests {
		err := table.Full()
		full := err != nil
		if full != wantFull {
			t.Errorf("%+v: got %v, want full: %v", table, err, wantFull)
		}
	}
	err := (Table{Count: 60, Limit: 60}).Full()
	if !strings.Contains(err.Error(), "nf_conntrack_max=240") {
		t.Errorf("the remedy does not raise the limit: %v", err)
	}
}
