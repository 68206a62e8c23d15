package guest

import (
	"archive/tar"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// debian is a machine with a fake apt, dpkg and QEMU. These scripts write their command lines to a
// journal. They fail if a file "refuse-PROGRAM-VERB" exists.
type debian struct{ dir, cache string }

const script = `#!/bin/sh
echo "${0##*/} $*" >> "$FAKE/journal"
[ -e "$FAKE/refuse-${0##*/}-$1" ] && { echo "E: refused" >&2; exit 100; }
case "${0##*/} $1" in
"apt-get update")
	source=
	for word; do case $word in Dir::Etc::SourceList=*) source=${word#*=} ;; esac; done
	[ "$source" ] && read -r line < "$source"
	[ -e "$FAKE/archived" ] && case $line in *//deb.*) echo "E: no Release file" >&2; exit 100 ;; esac
	[ -e "$FAKE/other-release" ] && case $line in *bookworm*) ;; *) exit 0 ;; esac
	: > "$FAKE/updated"
	[ ! -e "$FAKE/broken-source" ] ;;
"apt-cache show")
	[ -e "$FAKE/updated" ] || { echo "N: Unable to locate package $3" >&2; exit 100; }
	case "$3" in
	linux-image-cloud-amd64) echo "Package: $3"; echo "Depends: linux-image-6.1.0-9-cloud-amd64 (= 6.1.9)" ;;
	linux-image-6.12-cloud-amd64) echo "Depends: linux-base, linux-image-6.12.7-cloud-amd64" ;;
	*) exit 100 ;;
	esac ;;
"apt-get download")
	[ ! -e "$FAKE/outdated" ] || case "$*" in *Dir::State::Lists=*) ;; *) echo "E: 404 Not Found" >&2; exit 100 ;; esac
	: > downloaded.deb ;;
"apt-get install") /bin/cp "$0" "$FAKE/qemu-system-x86_64" ;;
"dpkg-deb --extract") /bin/mkdir "$3" && exec /bin/tar -xf "$FAKE/package.tar" -C "$3" ;;
"depmod -b") : > "$2/usr/lib/modules/$3/modules.dep" ;;
*) exit 1 ;;
esac
`

func needSupport(t *testing.T) {
	t.Helper()
	if !supported {
		testenv.Missing(t, "guest", "guests are for x86-64 Linux")
	}
}

func newDebian(t *testing.T) *debian {
	t.Helper()
	needSupport(t)
	d := &debian{dir: t.TempDir(), cache: t.TempDir()}
	for _, program := range []string{"apt-get", "apt-cache", "dpkg-deb", "depmod", qemuProgram} {
		d.write(t, program, script)
	}
	d.write(t, "sync", "#!/bin/sh\n")
	t.Setenv("PATH", d.dir)
	t.Setenv("FAKE", d.dir)
	t.Setenv(CacheVariable, d.cache)
	d.pack(t, map[string]string{
		"./boot/vmlinuz-6.1.0-9-cloud-amd64":                                          "the kernel",
		"./boot/config-6.1.0-9-cloud-amd64":                                           "not wanted",
		"./lib/modules/6.1.0-9-cloud-amd64/modules.builtin":                           "kernel/net/unix/unix.ko\n",
		"./lib/modules/6.1.0-9-cloud-amd64/kernel/net/netfilter/ipvs/ip_vs.ko":        signed("ip_vs", "signature"),
		"./lib/modules/6.1.0-9-cloud-amd64/kernel/lib/libcrc32c.ko":                   "another module",
		"./lib/modules/6.1.0-9-cloud-amd64/kernel/drivers/net/veth.ko":                "another module",
		"./lib/modules/6.1.0-9-cloud-amd64/kernel/drivers/net/ethernet/intel/e100.ko": "not wanted",
		"./lib/modules/6.1.0-9-cloud-amd64/kernel/fs/xfs/xfs.ko":                      "not wanted",
	})
	return d
}

func (d *debian) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// pack creates the tar file that the fake dpkg-deb unpacks.
func (d *debian) pack(t *testing.T, files map[string]string) {
	t.Helper()
	f, err := os.Create(filepath.Join(d.dir, "package.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := tar.NewWriter(f)
	for name, text := range files {
		header := &tar.Header{Name: name, Mode: 0o644, Size: int64(len(text)), Typeflag: tar.TypeReg}
		if err := w.WriteHeader(header); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// takeCommands returns the first two words of every command since the last call.
func (d *debian) takeCommands(t *testing.T) []string {
	t.Helper()
	journal := filepath.Join(d.dir, "journal")
	text, err := os.ReadFile(journal)
	if err != nil {
		return nil
	}
	if err := os.Remove(journal); err != nil {
		t.Fatal(err)
	}
	var ran []string
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		ran = append(ran, strings.Join(words[:2], " "))
	}
	return ran
}

// signed appends a signature in the format of the kernel build.
func signed(module, signature string) string {
	info := []byte{0, 0, 2, 0, 0, 0, 0, 0} // 2 stands for PKCS #7
	info = binary.BigEndian.AppendUint32(info, uint32(len(signature)))
	return module + signature + string(info) + signatureMark
}

func (d *debian) needsRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root", "only root installs packages")
	}
}

func TestPrepareNeedsNoNetworkTheSecondTime(t *testing.T) {
	d := newDebian(t)
	var did []string
	progress := func(step string) { did = append(did, step) }
	kernel, err := Prepare(t.Context(), "", progress)
	if err != nil {
		t.Fatal(err)
	}
	wantDid := []string{
		"looking up Debian's newest kernel 6.1",
		"downloading linux-image-6.1.0-9-cloud-amd64",
		"unpacking linux-image-6.1.0-9-cloud-amd64",
	}
	if diff := cmp.Diff(wantDid, did); diff != "" {
		t.Errorf("unexpected progress (-want +got)\n%s", diff)
	}
	wantRan := []string{
		"apt-cache show", "apt-cache show", // the machine has no lists
		"apt-get update", "apt-cache show", "apt-cache show", "apt-get download", "dpkg-deb --extract", "depmod -b",
	}
	if diff := cmp.Diff(wantRan, d.takeCommands(t)); diff != "" {
		t.Errorf("unexpected commands (-want +got)\n%s", diff)
	}
	image, err := os.ReadFile(kernel.Image)
	if err != nil {
		t.Fatal(err)
	}
	if string(image) != "the kernel" || kernel.Release != "6.1.0-9-cloud-amd64" {
		t.Errorf("kernel %+v has the image %q", kernel, image)
	}

	again, err := Prepare(t.Context(), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(kernel, again); diff != "" {
		t.Errorf("unexpected kernel the second time (-want +got)\n%s", diff)
	}
	if ran := d.takeCommands(t); ran != nil {
		t.Errorf("the second time ran %v, want nothing", ran)
	}
	workDirs := filepath.Join(d.cache, cacheVersion, workPrefix+"*")
	left, _ := filepath.Glob(workDirs)
	if left != nil {
		t.Errorf("left behind: %v", left)
	}
}

func TestPrepareUsesTheListsOfTheMachine(t *testing.T) {
	d := newDebian(t)
	d.write(t, "updated", "")
	for _, outdated := range []bool{false, true} {
		want := []string{"apt-cache show", "apt-cache show", "apt-get download"}
		if outdated {
			d.write(t, "outdated", "")
			want = append(want, "apt-get update", "apt-cache show", "apt-cache show", "apt-get download")
		}
		want = append(want, "dpkg-deb --extract", "depmod -b")
		t.Setenv(CacheVariable, t.TempDir())
		if _, err := Prepare(t.Context(), "", nil); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, d.takeCommands(t)); diff != "" {
			t.Errorf("outdated lists: %v: unexpected commands (-want +got)\n%s", outdated, diff)
		}
	}
}

func TestPrepareKeepsTheWantedModulesUnsignedAndIndexed(t *testing.T) {
	d := newDebian(t)
	d.write(t, "updated", "")
	kernel, err := Prepare(t.Context(), "6.1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	err = fs.WalkDir(os.DirFS(kernel.Modules), ".", func(file string, entry fs.DirEntry, err error) error {
		if !entry.IsDir() {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"kernel/drivers/net/veth.ko",
		"kernel/lib/libcrc32c.ko",
		"kernel/net/netfilter/ipvs/ip_vs.ko",
		"modules.builtin",
		"modules.dep",
	}
	if diff := cmp.Diff(want, files); diff != "" {
		t.Errorf("unexpected files (-want +got)\n%s", diff)
	}
	got, err := os.ReadFile(filepath.Join(kernel.Modules, "kernel/net/netfilter/ipvs/ip_vs.ko"))
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != "ip_vs" {
		t.Errorf("module %q, want the module without its signature", got)
	}
}

func TestPrepareChoosesTheSeries(t *testing.T) {
	d := newDebian(t)
	d.write(t, "updated", "")
	tests := map[string]string{
		"6.1":  "linux-image-6.1.0-9-cloud-amd64",
		"6.12": "linux-image-6.12.7-cloud-amd64",
	}
	for series, want := range tests {
		got, err := kernelPackage(t.Context(), t.TempDir(), series)
		if got != want || err != nil {
			t.Errorf("kernelPackage(%s) = %q, %v, want %q", series, got, err, want)
		}
	}
	_, err := kernelPackage(t.Context(), t.TempDir(), "5.4")
	if !errors.Is(err, errNoPackage) || !strings.Contains(err.Error(), "linux-image-6.1.0-9-cloud-amd64") {
		t.Errorf("kernelPackage(5.4) = %v, want the available kernel", err)
	}
}

func TestOldKernelComesFromAnOldRelease(t *testing.T) {
	d := newDebian(t)
	for i, mirror := range mirrors {
		dir := t.TempDir()
		lists := filepath.Join(dir, "lists")
		if err := os.Mkdir(lists, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := useRelease(t.Context(), dir, "bullseye", "/keys"); err != nil {
			t.Fatal(err)
		}
		sourcesFile := filepath.Join(dir, sourcesName)
		source, err := os.ReadFile(sourcesFile)
		if err != nil || !strings.HasSuffix(string(source), mirror+" bullseye main\n") {
			t.Errorf("source %q, %v, want mirror %d", source, err, i)
		}
		if _, err := apt(t.Context(), dir, "apt-get", "download"); err != nil {
			t.Fatal(err)
		}
		ownSources := "Dir::Etc::SourceList=" + sourcesFile + " -o Dir::Etc::SourceParts=/dev/null\n"
		journal, err := os.ReadFile(filepath.Join(d.dir, "journal"))
		if err != nil || !strings.HasSuffix(string(journal), ownSources) {
			t.Errorf("the download used other sources, %v:\n%s", err, journal)
		}
		d.write(t, "archived", "") // The first mirror no longer has the release.
	}
	d.write(t, "refuse-apt-get-update", "")
	_, err := refresh(t.Context(), t.TempDir(), "5.10")
	const noMirror = "no mirror has sent the package lists of Debian's release bullseye"
	if err == nil {
		t.Fatal("without any mirror: no error")
	}
	if !strings.Contains(err.Error(), noMirror) || !strings.Contains(err.Error(), "E: refused") {
		t.Errorf("without any mirror: %v, want an error with the release and the output of apt", err)
	}
}

func TestKernelIsFoundWhateverSourcesTheMachineHas(t *testing.T) {
	for _, situation := range []string{"other-release", "broken-source"} {
		newDebian(t).write(t, situation, "")
		if _, err := Prepare(t.Context(), "", nil); err != nil {
			t.Errorf("%s: %v", situation, err)
		}
	}
}

func TestMissingKeyringIsUnpackedButNotInstalled(t *testing.T) {
	d := newDebian(t)
	d.pack(t, map[string]string{keyringFile: "the keys"})
	dir := t.TempDir()
	ubuntu := t.TempDir()
	keyring, err := findKeyring(t.Context(), dir, ubuntu)
	testenv.Must(t, err)
	if keys, err := os.ReadFile(keyring); string(keys) != "the keys" {
		t.Errorf("the keyring has %q, %v", keys, err)
	}
	if diff := cmp.Diff([]string{"apt-get download", "dpkg-deb --extract"}, d.takeCommands(t)); diff != "" {
		t.Errorf("unexpected commands (-want +got)\n%s", diff)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*.deb")); left != nil {
		t.Errorf("%v would be taken for the kernel", left)
	}
}

func TestPrepareStartsAgainAfterAFailure(t *testing.T) {
	d := newDebian(t)
	d.write(t, "updated", "")
	tests := map[string]string{
		"refuse-apt-get-download":   "running apt-get download",
		"refuse-dpkg-deb---extract": "unpacking linux-image-6.1.0-9-cloud-amd64",
	}
	for name, what := range tests {
		d.write(t, name, "")
		_, err := Prepare(t.Context(), "", nil)
		named := errors.Is(err, ErrUnprepared) && strings.Contains(err.Error(), what)
		if !named || !strings.Contains(err.Error(), "E: refused") {
			t.Errorf("Prepare with %s = %v, want ErrUnprepared that names %q and quotes the program", name, err, what)
		}
		entries, err := os.ReadDir(filepath.Join(d.cache, cacheVersion))
		if err != nil || len(entries) != 0 {
			t.Errorf("with %s the cache has %v, %v, want nothing", name, entries, err)
		}
		if err := os.Remove(filepath.Join(d.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Prepare(t.Context(), "", nil); err != nil {
		t.Errorf("Prepare without faults: %v", err)
	}
}

func TestPrepareWithoutDebianNamesRemedy(t *testing.T) {
	d := newDebian(t)
	if err := os.Remove(filepath.Join(d.dir, "dpkg-deb")); err != nil {
		t.Fatal(err)
	}
	_, err := Prepare(t.Context(), "", nil)
	namesProgram := errors.Is(err, ErrUnprepared) && strings.Contains(err.Error(), "no dpkg-deb")
	folder := filepath.Join(d.cache, cacheVersion, DefaultKernel)
	if !namesProgram || !strings.Contains(err.Error(), folder) {
		t.Errorf("without dpkg-deb: %v, want the missing program, and the folder for a kernel", err)
	}
	if err := os.Remove(filepath.Join(d.dir, qemuProgram)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(d.dir, "apt-get")); err != nil {
		t.Fatal(err)
	}
	_, err = Prepare(t.Context(), "", nil)
	if !errors.Is(err, ErrUnprepared) || !strings.Contains(err.Error(), "install QEMU") {
		t.Errorf("without QEMU: %v, want a remedy", err)
	}
}

func TestPrepareInstallsQEMUWhereItIsMissing(t *testing.T) {
	d := newDebian(t)
	d.needsRoot(t)
	d.write(t, "updated", "")
	if err := os.Remove(filepath.Join(d.dir, qemuProgram)); err != nil {
		t.Fatal(err)
	}
	d.write(t, "refuse-apt-get-install", "")
	_, err := Prepare(t.Context(), "", nil)
	if !errors.Is(err, ErrUnprepared) || !strings.Contains(err.Error(), "--no-install-recommends qemu-system-x86") {
		t.Errorf("Prepare when it cannot be installed = %v, want the command to do it by hand", err)
	}
	if err := os.Remove(filepath.Join(d.dir, "refuse-apt-get-install")); err != nil {
		t.Fatal(err)
	}
	d.takeCommands(t) // forget the failed attempt
	if _, err := Prepare(t.Context(), "", nil); err != nil {
		t.Fatal(err)
	}
	ran := d.takeCommands(t)
	if ran[0] != "apt-get install" {
		t.Errorf("ran %v, want apt-get install first", ran)
	}
}

func TestPrepareStopsWhenCancelled(t *testing.T) {
	newDebian(t).write(t, "updated", "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Prepare(ctx, "", nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Prepare = %v, want context.Canceled", err)
	}
}

func TestWithoutSignature(t *testing.T) {
	const (
		shortInfo  = "\xff\xff\xff\xff" + signatureMark
		hugeLength = "01234567\xff\xff\xff\xff" + signatureMark
	)
	tests := map[string]string{
		signed("module", "sig"): "module",
		"module":                "module",
		signatureMark:           signatureMark,
		shortInfo:               shortInfo,
		hugeLength:              hugeLength,
	}
	for in, want := range tests {
		got := withoutSignature([]byte(in))
		if string(got) != want {
			t.Errorf("withoutSignature(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestOnlyOneProcessPreparesAGuest(t *testing.T) {
	t.Setenv(CacheVariable, t.TempDir())
	unlock := lock(t.Context(), nil)
	waiting := make(chan string, 1)
	locked := make(chan func())
	progress := func(step string) { waiting <- step }
	go func() { locked <- lock(t.Context(), progress) }()
	<-waiting
	unlock()
	unlockSecond := <-locked
	defer unlockSecond()
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	unlockThird := lock(interrupted, nil) // returns although the lock is held
	unlockThird()
}
