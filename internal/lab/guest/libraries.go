package guest

import (
	"debug/elf"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
)

// addLibraries adds the loader and the shared libraries of an ELF file, if it has any.
func (f Files) addLibraries(path string) error {
	object, err := elf.Open(path)
	if err != nil {
		return err
	}
	defer object.Close()
	if object.Machine != elf.EM_X86_64 {
		return fmt.Errorf("%s is for %v, but the guest is x86-64", path, object.Machine)
	}
	hasLoader := slices.ContainsFunc(object.Progs, func(p *elf.Prog) bool {
		return p.Type == elf.PT_INTERP
	})
	if !hasLoader {
		return nil // a static program
	}
	out, err := exec.Command("ldd", path).CombinedOutput()
	if err == nil && strings.Contains(string(out), "not found") {
		err = fs.ErrNotExist
	}
	if err != nil {
		return fmt.Errorf("finding the libraries of %s: %w: %s", path, err, out)
	}
	for word := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(word, "/") {
			f[word] = word
		}
	}
	return nil
}
