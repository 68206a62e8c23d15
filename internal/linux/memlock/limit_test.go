package memlock

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"
)

// files holds the text of each path.
type files map[string]string

// host returns the root of a machine with 1 MiB, whose process is in the given cgroups.
func host(cgroups string, more files) fstest.MapFS {
	root := fstest.MapFS{
		"proc/meminfo":     {Data: []byte("MemTotal:       1024 kB\nMemFree:           1 kB\n")},
		"proc/self/cgroup": {Data: []byte(cgroups + "\n")},
	}
	for path, text := range more {
		root[path] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return root
}

func TestLowestLimitCounts(t *testing.T) {
	const machine = 1 << 20
	const v2, v1 = "sys/fs/cgroup/", "sys/fs/cgroup/memory/"
	ofParent := fmt.Sprintf("proc/%d/root/", os.Getppid())
	tests := map[string]struct {
		root fstest.MapFS
		want uint64
	}{
		"nothing is readable":  {nil, unlimited},
		"no limit":             {host("0::/a", files{v2 + "a/memory.max": "max"}), machine},
		"above the machine":    {host("0::/a", files{v2 + "a/memory.max": "9999999999"}), machine},
		"another cgroup":       {host("0::/a", files{v2 + "b/memory.max": "40"}), machine},
		"unit":                 {host("0::/a/b:c", files{v2 + "a/b:c/memory.max": "40"}), 40},
		"slice":                {host("0::/a/b", files{v2 + "a/memory.max": "40", v2 + "a/b/memory.max": "50"}), 40},
		"throttled":            {host("0::/a", files{v2 + "a/memory.high": "40"}), 40},
		"container":            {host("0::/", files{v2 + "memory.max": "40"}), 40},
		"ip netns exec":        {host("0::/a", files{ofParent + v2 + "a/memory.max": "40"}), 40},
		"v1":                   {host("4:memory:/a\n0::/", files{v1 + "a/memory.limit_in_bytes": "40"}), 40},
		"v1, container":        {host("4:memory:/docker/a", files{v1 + "memory.limit_in_bytes": "40"}), 40},
		"v1, other controller": {host("4:memory:/\n1:cpu:/a", files{v1 + "a/memory.limit_in_bytes": "40"}), machine},
	}
	for name, test := range tests {
		if got := memoryLimit(test.root); got != test.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, test.want)
		}
	}
}
