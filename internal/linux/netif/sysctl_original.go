package netif

// OriginalSysctl returns the number that a sysctl will have when ApplySysctls no longer wants it.
func OriginalSysctl(record, path string) (int, error) {
	u := undo{sys: hostSysctls{}, record: record}
	saved, err := u.load()
	if err != nil {
		return 0, err
	}
	return u.valueAfter(saved, nil, path)
}
