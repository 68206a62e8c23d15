package guest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Files maps paths in the VM to the host paths that provide their contents. A directory includes everything below it. A
// host path can be a symbolic link, which is followed; links below a directory are copied. In the VM /bin, /sbin, /lib
// and /lib64 are links to the directories in /usr.
type Files map[string]string

// AddProgram adds an installed program at its own path, with its interpreter and shared libraries. A name without a
// slash is searched in PATH and the sbin directories. For a script, it also adds the interpreter that the first line
// names. AddProgram finds neither data files nor libraries that a program loads at run time, such as plug-ins.
func (f Files) AddProgram(name string) error {
	if err := f.addProgram(name); err != nil {
		return fmt.Errorf("adding program %s to the VM: %w", name, err)
	}
	return nil
}

// LookProgram returns the absolute path of a program on the host. It searches PATH and the sbin directories.
func LookProgram(name string) (string, error) {
	if strings.Contains(name, "/") {
		return filepath.Abs(name)
	}
	for _, dir := range []string{"", "/usr/local/sbin/", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", exec.ErrNotFound
}

func hasProgram(name string) bool {
	_, err := LookProgram(name)
	return err == nil
}

func (f Files) addProgram(name string) error {
	path, err := LookProgram(name)
	if err != nil {
		return err
	}
	if _, added := f[path]; added {
		return nil
	}
	contents, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f[path] = path
	interpreter := scriptInterpreter(string(contents))
	if interpreter == nil {
		return f.addLibraries(path)
	}
	for _, program := range interpreter {
		if err := f.addProgram(program); err != nil {
			return err
		}
	}
	return nil
}

// scriptInterpreter returns the programs in the first line of a script: one for "#!/bin/sh", two
// for "#!/usr/bin/env python3". It returns nil for other files.
func scriptInterpreter(contents string) []string {
	line, _, _ := strings.Cut(contents, "\n")
	rest, isScript := strings.CutPrefix(line, "#!")
	fields := strings.Fields(rest)
	if !isScript || len(fields) == 0 {
		return nil
	}
	throughEnv := filepath.Base(fields[0]) == "env"
	if throughEnv && len(fields) > 1 {
		return fields[:2]
	}
	return fields[:1]
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
