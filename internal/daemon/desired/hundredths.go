package desired

// Hundredths converts a sum of weights that's kept in hundredths, such as Pool.Up, to a plain weight for display.
func Hundredths(n uint64) float64 { return float64(n) / 100 }
