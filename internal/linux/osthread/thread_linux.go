// Package osthread runs functions on temporary threads. The functions can change the state of their thread, such as
// namespaces, capabilities and scheduling, without affecting other goroutines.
package osthread

import (
	"os"
	"runtime"
	"syscall"
)

// Do runs fn on a new thread, which ends with fn. Goroutines that fn starts run on other threads.
func Do(fn func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		onMainThread := syscall.Gettid() == os.Getpid()
		if !onMainThread {
			fn()
			return // a locked thread ends with its goroutine
		}
		// The main thread never ends, so it would keep a changed namespace, which /proc/self would show. This goroutine
		// occupies the main thread, so that the next call of Do gets another thread.
		Do(fn)
		runtime.UnlockOSThread()
	}()
	<-done
}
