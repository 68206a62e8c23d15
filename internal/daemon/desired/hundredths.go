package desired

// Hundredths converts a sum of weights, which is kept in hundredths, to a number to show.
func Hundredths(n uint64) float64 { return float64(n) / 100 }
