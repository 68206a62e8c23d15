// Package emulation has the settings that make Linux fast and stable on the emulated processor of QEMU.
package emulation

// KernelParameters belong on the command line of each test VM.
const KernelParameters = quickBoot + " " + noHardening + " " + fixedAddresses + " " + noCmpxchg16b

// quickBoot turns off mitigations and self-tests, which only cost time: the test VM runs trusted programs on an
// emulated processor.
const quickBoot = "mitigations=off nokaslr random.trust_cpu=on cryptomgr.notests " +
	"audit=0 no_timer_check tsc=reliable selinux=0 apparmor=0"

// NoMemoryCgroup is the kernel parameter that turns off the accounting of pages. systemd then misses OOM kills.
const NoMemoryCgroup = "cgroup_disable=memory"

// noHardening turns off the hardening and accounting that system calls pay for.
const noHardening = "init_on_alloc=0 hardened_usercopy=off randomize_kstack_offset=off lsm=capability psi=0"

// Processor has all features of QEMU but two. With erms, the kernel and programs copy and clear memory with
// rep movsb and rep stosb, which QEMU emulates byte by byte. With fsrm but without erms, Linux 6.1 hangs at its boot.
const Processor = "max,erms=off,fsrm=off"

// CoarseTimers is the kernel parameter that lets timers expire only at a tick. The runtime of a busy Go program sleeps
// for 20 µs again and again, which otherwise takes a third of its time.
const CoarseTimers = "highres=off"

// fixedAddresses loads programs and libraries at the same addresses each time. QEMU translates code again for each
// new address.
const fixedAddresses = "norandmaps"

// noCmpxchg16b keeps the kernel from using cmpxchg16b, its processor feature 141. QEMU 7.2 can leak the operand of an
// earlier instruction into the flags when it emulates that one, and the kernel then panics. The processor keeps the
// feature, because the C library of some distributions requires it.
const noCmpxchg16b = "clearcpuid=141"
