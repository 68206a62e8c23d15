package netif

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync/atomic"
)

// ModuleState is whether the kernel has a module.
type ModuleState string

const (
	ModuleLoaded    ModuleState = "loaded"
	ModuleBuiltIn   ModuleState = "built in"
	ModuleAvailable ModuleState = "available" // on disk: the kernel loads it when needed
	ModuleAbsent    ModuleState = "absent"    // not on disk, or loading modules is disabled
	// ModuleUnknown means that the module is not loaded and that there is no list of
	// modules, as in most containers.
	ModuleUnknown ModuleState = "unknown"
)

// Module returns the state of a kernel module, such as "ip_vs". It never loads one.
func Module(name string) (ModuleState, error) {
	state, err := findModule(os.DirFS("/"), name)
	if err != nil {
		return "", fmt.Errorf("looking for kernel module %s: %w", name, err)
	}
	return state, nil
}

// polledModule is a module that is looked for every few seconds. It reads the kernel's lists on the disk only once,
// because they have thousands of lines.
type polledModule struct {
	name string
	// unloaded is its state while it is not loaded. It is nil until that has been seen.
	unloaded atomic.Pointer[ModuleState]
}

// mayBeLoaded reports whether the module is loaded or built in, or whether that is unknown.
func (m *polledModule) mayBeLoaded(root fs.FS) bool {
	if _, err := fs.Stat(root, "sys/module/"+m.name); err == nil {
		return true
	}
	if m.unloaded.Load() == nil {
		state, err := findModule(root, m.name)
		if err != nil || state == ModuleLoaded {
			return true
		}
		m.unloaded.Store(&state)
	}
	if state := *m.unloaded.Load(); state == ModuleBuiltIn || state == ModuleUnknown {
		return true
	}
	if _, err := fs.Stat(root, "sys/module"); err == nil {
		return false
	}
	loaded, _ := listed(root, "proc/modules", m.name) // a container may lack /sys
	return loaded
}

func findModule(root fs.FS, name string) (ModuleState, error) {
	name = moduleName(name)
	loaded, err := listed(root, "proc/modules", name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without loadable modules lacks the file
		return "", err
	}
	if loaded {
		return ModuleLoaded, nil
	}
	// A module that has a directory in /sys/module but is not listed in /proc/modules is built in.
	if _, err := fs.Stat(root, "sys/module/"+name); err == nil {
		return ModuleBuiltIn, nil
	}

	release, err := fs.ReadFile(root, "proc/sys/kernel/osrelease")
	if err != nil {
		return "", err
	}
	dir := path.Join("lib/modules", strings.TrimSpace(string(release)))
	lists := []struct {
		file  string
		state ModuleState
	}{
		{"modules.builtin", ModuleBuiltIn},
		{"modules.dep", ModuleAvailable},
	}
	state := ModuleAbsent
	for _, l := range lists {
		found, err := listed(root, path.Join(dir, l.file), name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			state = ModuleUnknown
		case err != nil:
			return "", err
		case found:
			if l.state == ModuleAvailable && loadingDisabled(root) {
				return ModuleAbsent, nil
			}
			return l.state, nil
		}
	}

	// A kernel without loadable modules has only built-in ones. A built-in ip_vs would have a directory in /sys/module,
	// because it has parameters.
	_, statErr := fs.Stat(root, "proc/modules")
	noLoadableModules := errors.Is(statErr, fs.ErrNotExist)
	if state == ModuleUnknown && name == "ip_vs" && noLoadableModules {
		state = ModuleAbsent
	}
	return state, nil
}

// loadingDisabled reports whether the kernel loads no modules until the next boot.
func loadingDisabled(root fs.FS) bool {
	disabled, err := fs.ReadFile(root, "proc/sys/kernel/modules_disabled")
	return err == nil && strings.TrimSpace(string(disabled)) == "1"
}

// listed reports whether the first word of a line is the name or the file of the module.
func listed(root fs.FS, file, name string) (bool, error) {
	f, err := root.Open(file)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }()
	const maxLine = 1 << 20
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		word, _, _ := strings.Cut(lines.Text(), " ")
		word = strings.TrimSuffix(word, ":") // as in modules.dep
		if moduleName(word) == name {
			return true, nil
		}
	}
	return false, lines.Err()
}

// moduleName returns "ip_vs" for "kernel/net/ipv4/ip-vs.ko.xz".
func moduleName(s string) string {
	s, _, _ = strings.Cut(path.Base(s), ".ko")
	return strings.ReplaceAll(s, "-", "_")
}
