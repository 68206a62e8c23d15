package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// errNoPackage means that the package lists do not contain a package.
var errNoPackage = errors.New("no such package in the lists of apt")

// install installs a package. If that fails, it updates the package lists and tries once more: a fresh machine has no
// lists, and old ones contain packages that the mirror has replaced.
func install(ctx context.Context, progress Progress, pkg string) error {
	try := func() error {
		progress.begin("installing " + pkg)
		_, err := apt(ctx, "", "apt-get", "install", "-y", "-q", "--no-install-recommends", pkg)
		return err
	}
	firstErr := try()
	if firstErr == nil {
		return nil
	}
	if ctx.Err() != nil {
		return firstErr
	}
	progress.begin("refreshing the package lists")
	_, updateErr := apt(ctx, "", "apt-get", "update", "-q", "--error-on=any") // that source may be an unrelated one
	if err := try(); err != nil {
		return errors.Join(updateErr, err)
	}
	return nil
}

// releases maps a kernel series to the Debian release that contains it.
var releases = map[string]string{"5.10": "bullseye", "6.1": "bookworm", "6.12": "trixie"}

// mirrors lists the servers that carry these releases. Some time after support for a release has ended, Debian
// moves it from the first server to the second.
var mirrors = []string{"http://deb.debian.org/debian", "http://archive.debian.org/debian"}

// refresh downloads the package lists for a kernel series to dir, and returns the package with the newest kernel. It
// prefers the machine's own sources to Debian's release with that series. This does not need root, but takes longer
// than using the machine's own lists.
func refresh(ctx context.Context, dir, series string) (string, error) {
	for _, sub := range []string{"lists/partial", "cache/archives/partial"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o755); err != nil {
			return "", err
		}
	}
	_, updateErr := apt(ctx, dir, "apt-get", "update", "-q") // the source that fails may be an unrelated one
	name, err := kernelPackage(ctx, dir, series)
	if err == nil {
		return name, nil
	}
	release, known := releases[series]
	if !known || ctx.Err() != nil {
		return "", errors.Join(err, updateErr)
	}

	keyring, err := findKeyring(ctx, dir, "/")
	if err != nil {
		return "", errors.Join(err, updateErr)
	}
	if err := useRelease(ctx, dir, release, keyring); err != nil {
		return "", err
	}
	return kernelPackage(ctx, dir, series)
}

// The keys that sign Debian's package lists.
const (
	keyringPackage = "debian-archive-keyring"
	keyringFile    = "usr/share/keyrings/debian-archive-keyring.gpg"
)

// findKeyring returns the file with these keys. If the system below root lacks it, as Ubuntu does, findKeyring unpacks
// it from the machine's own sources to dir.
func findKeyring(ctx context.Context, dir, root string) (string, error) {
	if installed := filepath.Join(root, keyringFile); isFile(installed) {
		return installed, nil
	}
	if _, err := apt(ctx, dir, "apt-get", "download", "-q", keyringPackage); err != nil {
		return "", err
	}
	deb, err := onlyFile(filepath.Join(dir, "*.deb"))
	if err != nil {
		return "", err
	}
	unpacked := filepath.Join(dir, keyringPackage)
	if _, err := run(ctx, "", "dpkg-deb", "--extract", deb, unpacked); err != nil {
		return "", err
	}
	return filepath.Join(unpacked, keyringFile), os.Remove(deb)
}

// useRelease replaces the sources and the package lists in dir with those of a Debian release.
func useRelease(ctx context.Context, dir, release, keyring string) error {
	failures := []error{fmt.Errorf("no mirror has sent the package lists of Debian's release %s", release)}
	for _, mirror := range mirrors {
		source := fmt.Sprintf("deb [signed-by=%s] %s %s main\n", keyring, mirror, release)
		if err := os.WriteFile(filepath.Join(dir, sourcesName), []byte(source), 0o644); err != nil {
			return err
		}
		_, err := apt(ctx, dir, "apt-get", "update", "-q", "--error-on=any")
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// sourcesName is the name of a list of package sources that replaces the machine's own sources.
const sourcesName = "sources.list"

// kernelPackage returns the package with the newest cloud kernel of a series, according to the lists in dir. It finds
// that package among the dependencies of the meta-package for the series or for the release.
func kernelPackage(ctx context.Context, dir, series string) (string, error) {
	var found []string
	for _, meta := range []string{"linux-image-" + series + "-cloud-amd64", "linux-image-cloud-amd64"} {
		record, err := apt(ctx, dir, "apt-cache", "show", "--no-all-versions", meta)
		if ctx.Err() != nil {
			return "", err
		}
		if err != nil {
			continue // not every release has both
		}
		depends := dependsField.FindString(record)
		images := imagePackage.FindAllString(depends, -1)
		if len(images) == 0 {
			return meta, nil // the series names one release, such as 6.1.0-48, so this package is the kernel itself
		}
		for _, name := range images {
			if strings.HasPrefix(name, "linux-image-"+series+".") {
				return name, nil
			}
		}
		found = append(found, images...)
	}
	if len(found) > 0 {
		return "", fmt.Errorf("kernel %s: %w, which contain %s: choose another kernel",
			series, errNoPackage, strings.Join(found, ", "))
	}
	return "", fmt.Errorf("kernel %s: %w: neither linux-image-%s-cloud-amd64 nor linux-image-cloud-amd64 of Debian",
		series, errNoPackage, series)
}

// dependsField matches the dependencies in the record of a package, and imagePackage matches the kernels among them.
var (
	dependsField = regexp.MustCompile(`(?m)^Depends:.*`)
	imagePackage = regexp.MustCompile(`linux-image-[^\s,]+`)
)

// apt runs one of apt's programs in dir and returns its output. It uses the package lists and sources in dir. If dir
// lacks them, or is an empty string, it uses the machine's own.
func apt(ctx context.Context, dir string, argv ...string) (string, error) {
	if dir != "" {
		argv = append(argv, "-o", "APT::Sandbox::User=root")
		if lists := filepath.Join(dir, "lists"); isDir(lists) {
			argv = append(argv,
				"-o", "Dir::State::Lists="+lists,
				"-o", "Dir::Cache="+filepath.Join(dir, "cache"),
				"-o", "Acquire::Languages=none",
			)
		}
		if sources := filepath.Join(dir, sourcesName); isFile(sources) {
			argv = append(argv, "-o", "Dir::Etc::SourceList="+sources, "-o", "Dir::Etc::SourceParts=/dev/null")
		}
	}
	return run(ctx, dir, argv...)
}

// run runs a program in dir and returns its output. An error quotes the last lines of the program's standard error. The
// environment keeps apt from asking questions, and makes the go command build static binaries.
func run(ctx context.Context, dir string, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var messages strings.Builder
	cmd.Dir, cmd.Stderr = dir, &messages
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_MODE=l", "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		const quotedLines = 50
		cause := cmp.Or(ctx.Err(), err)
		tail := quote(messages.String(), quotedLines)
		return "", fmt.Errorf("running %s: %w%s", strings.Join(argv, " "), cause, tail)
	}
	return string(out), nil
}
