// Package versions compares version numbers.
package versions

import (
	"fmt"
	"slices"
	"strings"
)

// Compare orders two versions by the three numbers that they start with, as in "1.2.3 d1c5c7bdb5cd" or "v1.2.3-rc1",
// and ignores the rest. If either has no such numbers, known is false.
func Compare(a, b string) (order int, known bool) {
	first, errFirst := numbersOf(a)
	second, errSecond := numbersOf(b)
	if errFirst != nil || errSecond != nil {
		return 0, false
	}
	return slices.Compare(first, second), true
}

func numbersOf(version string) ([]int, error) {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch)
	return []int{major, minor, patch}, err
}
