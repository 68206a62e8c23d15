package slicesx

import (
	"slices"
	"strconv"
	"testing"
)

func even(n int) bool { return n%2 == 0 }

func TestResultsKeepTheirOrder(t *testing.T) {
	values := []int{1, 4, 3, 2}
	if got := Filter(values, even); !slices.Equal(got, []int{4, 2}) {
		t.Errorf("Filter returns %v", got)
	}
	if got := Map(values, strconv.Itoa); !slices.Equal(got, []string{"1", "4", "3", "2"}) {
		t.Errorf("Map returns %q", got)
	}
	if got, found := Find(values, even); got != 4 || !found {
		t.Errorf("Find returns %d, %t", got, found)
	}
}

// JSON shows the difference between nil and an empty slice.
func TestEmptyResultsAreNil(t *testing.T) {
	if got := Map([]int{}, strconv.Itoa); got != nil {
		t.Errorf("Map returns %#v", got)
	}
	if got := Filter([]int{1}, even); got != nil {
		t.Errorf("Filter returns %#v", got)
	}
	if got, found := Find([]int{1}, even); got != 0 || found {
		t.Errorf("Find returns %d, %t", got, found)
	}
}

func TestIncludeAddsEachValueOnce(t *testing.T) {
	values := []int{1, 4, 0}
	got := Include(values[:2], 3, 4, 3)
	if !slices.Equal(got, []int{1, 4, 3}) || values[2] != 0 {
		t.Errorf("Include returns %v, and leaves %v", got, values)
	}
}
