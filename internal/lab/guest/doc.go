// Package guest runs programs in a test VM whose Linux kernel has the ip_vs module. Use it when the host's own
// kernel lacks IPVS (see [Needed]), or to test against another kernel version. Nothing else in the package is
// specific to load balancing.
//
// The VM runs under QEMU with an emulated processor. The host therefore needs no virtualization support, but
// programs run a few times slower. The host must be Linux on x86-64. The VM has no disk, and no network apart from
// its own loopback interface.
//
// # Running programs
//
//  1. Call [Dispatch] first thing in main or TestMain. Your own executable serves as the VM's init process, and
//     Dispatch takes over when it's started that way.
//  2. List what the VM needs in [Options.Files]. [Files.AddProgram] adds an installed program with its shared
//     libraries.
//  3. Call [Run] for one program, or [RunAll] to run a [Step] for each of several programs in the same VM.
//  4. Check both the error and the [Result]. An error means that the VM failed, while the Result tells you whether
//     the program did.
//
// A program can call [Inside] to find out whether it's running in the VM. The command in test/guestrun does all
// of this from the shell.
//
// # The kernel and root file system
//
// Before booting, Run and RunAll call [Prepare]. It downloads a Debian cloud kernel and unpacks it into a cache (see
// [CacheVariable]) without installing it. As root, it also installs QEMU and kmod if they're missing. The first run
// can take minutes, so set [Options.Progress] to show what's happening.
//
// The root file system is an initramfs that's built for each run. It contains your executable, the kernel's network
// modules and Options.Files.
package guest
