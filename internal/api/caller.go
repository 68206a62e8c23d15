package api

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Caller is the sender of a request on the Unix socket, as identified by the kernel.
type Caller struct {
	// User is the name of the user that the client ran as, or a text such as "uid 1000" if the user ID has no name. It
	// is empty if unknown.
	User string `json:"user"`
	// Login is the user who logged in, if that differs from User, for example after sudo. It is empty
	// otherwise, or if unknown.
	Login string `json:"login,omitempty"`
}

// String returns a name such as "alice", or "root for alice" after sudo.
func (c Caller) String() string {
	switch {
	case c.User == "":
		return "unknown"
	case c.Login != "":
		return c.User + " for " + c.Login
	}
	return c.User
}

type callerKey struct{}

// CallerOf returns the sender of a request, given the context that the Backend method received. For a context
// without a sender it returns the zero value.
func CallerOf(ctx context.Context) Caller {
	if identify, ok := ctx.Value(callerKey{}).(func() Caller); ok {
		return identify()
	}
	return Caller{}
}

// withCaller adds the caller of a connection to the context of its requests. The credentials are those at
// the time of the connection. Names are looked up only on demand.
func withCaller(ctx context.Context, conn net.Conn) context.Context {
	pid, uid, known := peerOf(conn)
	if !known {
		return ctx
	}
	return WithCaller(ctx, func() Caller {
		caller := Caller{User: userName(uid)}
		if login, ok := loginOf(pid); ok && login != uid {
			caller.Login = userName(login)
		}
		return caller
	})
}

// WithCaller returns a context for which CallerOf returns the result of identify.
func WithCaller(ctx context.Context, identify func() Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, identify)
}

func userName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return fmt.Sprintf("uid %s", id)
}

// loginOf returns the user whose login session a process belongs to. A daemon has none.
func loginOf(pid int) (uint32, bool) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", pid))
	text := strings.TrimSpace(string(data))
	uid, err := strconv.ParseUint(text, 10, 32)
	const unset = 1<<32 - 1
	known := err == nil && uid != unset
	return uint32(uid), known
}

// peerOf identifies the process at the other end of a Unix socket.
func peerOf(conn net.Conn) (pid int, uid uint32, known bool) {
	c, ok := conn.(*net.UnixConn)
	if !ok {
		return 0, 0, false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	_ = raw.Control(func(fd uintptr) { // after an error, the process stays unknown
		peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil {
			pid = int(peer.Pid)
			uid = peer.Uid
			known = true
		}
	})
	return pid, uid, known
}
