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

// KeepsSysctl reports whether the last call of ApplySysctls wanted a sysctl. It is false if the record is unreadable.
func KeepsSysctl(record, path string) bool {
	saved, err := undo{sys: hostSysctls{}, record: record}.load()
	return err == nil && saved.find(path) >= 0
}
