package phrase

import "strings"

// maxListed is the most names that Few spells out.
const maxListed = 3

// Few joins up to maxListed names for use in a sentence, and says how many more there are.
func Few(all []string) string {
	if len(all) > maxListed {
		return List(all, maxListed)
	}
	return And(all)
}

// And joins all names with commas, and the last one with "and".
func And(all []string) string {
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	last := len(all) - 1
	return strings.Join(all[:last], ", ") + " and " + all[last]
}
