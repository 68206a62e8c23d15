// Package spelling finds the word that a user probably meant.
package spelling

import (
	"strings"
)

// Nearest returns the candidate that the user probably meant by a misspelled word, or an empty string if none is close.
func Nearest(word string, candidates []string) string {
	best := ""
	tolerated := max(1, len(word)/3)
	bestDistance := tolerated + 1
	for _, c := range candidates {
		if strings.EqualFold(word, c) {
			return c
		}
		if d := distance(word, c); d < bestDistance {
			best = c
			bestDistance = d
		}
	}
	return best
}

// distance returns the Levenshtein distance in bytes, ignoring case. Swapped neighbors count once
// (optimal string alignment).
func distance(a, b string) int {
	a = strings.ToLower(a)
	b = strings.ToLower(b)
	const longestWord = 64
	if len(a) > longestWord || len(b) > longestWord {
		return len(a) + len(b)
	}

	// rows[i][j] is the distance between a[:i] and b[:j].
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			deletion := rows[i-1][j] + 1
			insertion := rows[i][j-1] + 1
			substitution := rows[i-1][j-1] + cost
			d := min(deletion, insertion, substitution)
			if i > 1 && j > 1 {
				swapped := a[i-1] == b[j-2] && a[i-2] == b[j-1]
				if swapped {
					swap := rows[i-2][j-2] + 1
					d = min(d, swap)
				}
			}
			rows[i][j] = d
		}
	}
	return rows[len(a)][len(b)]
}
