package testenv

import (
	"fmt"
	"os"
	"path/filepath"
)

// raceVariable holds the race detector's options. A process reads it once, at startup.
const raceVariable = "GORACE"

// Suite is a package's tests. *testing.M implements it.
type Suite interface {
	Run() (status int)
}

// WatchRaces returns a suite that also fails if a process started by its tests reports a data race. Use it in TestMain
// if the test binary runs itself as a daemon. Main already does.
//
// The exit status of those processes isn't enough, because tests kill them and the supervisor restarts its children.
// The reports are collected in files instead, which works for every process that inherits the environment.
func WatchRaces(tests Suite) Suite { return raceWatcher{tests} }

// RaceEnvironment returns the variable that WatchRaces needs in a process that doesn't inherit the environment.
func RaceEnvironment() string { return raceVariable + "=" + os.Getenv(raceVariable) }

type raceWatcher struct{ tests Suite }

func (w raceWatcher) Run() int {
	status, reports, err := w.collect()
	for _, report := range reports {
		fmt.Printf("A process that the tests started reported:\n%s", report)
		status = 1
	}
	if err != nil {
		fmt.Println("watching for data races:", err)
		return 1
	}
	return status
}

// collect runs the tests, and returns their status and the race reports of the processes that they started.
func (w raceWatcher) collect() (status int, reports []string, err error) {
	dir, err := os.MkdirTemp("", "haldir-races-")
	if err != nil {
		return 0, nil, err
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o777|os.ModeSticky); err != nil { // some daemons run as another user
		return 0, nil, err
	}
	// By default, the race detector also makes each process sleep for a second before it exits.
	options := fmt.Sprintf(`%s atexit_sleep_ms=0 log_path="%s/report"`, os.Getenv(raceVariable), dir)
	if err := os.Setenv(raceVariable, options); err != nil {
		return 0, nil, err
	}

	status = w.tests.Run()

	files, err := os.ReadDir(dir)
	for _, file := range files {
		report, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return status, reports, err
		}
		reports = append(reports, string(report))
	}
	return status, reports, err
}
