package main

import (
	"strings"

	"gotest.tools/gotestsum/testjson"
)

// show prints a line for each package when it ends, and the output of failed tests. If a package fails without a
// failed test, such as after a data race between two tests, show prints the package's output.
type show struct {
	*runner
	testjson.EventFormatter
}

func (r *runner) show() show {
	options := testjson.FormatOptions{HideEmptyPackages: true, Icons: "text"}
	formatter := testjson.NewEventFormatter(r, "pkgname-and-test-fails", options)
	return show{runner: r, EventFormatter: formatter}
}

// Err prints messages of the go command, such as downloads and build errors.
func (s show) Err(text string) error {
	s.printf("      %s\n", text)
	return nil
}

func (s show) Event(event testjson.TestEvent, e *testjson.Execution) error {
	if event.Action == testjson.ActionBuild { // a build error
		s.printf("      %s", event.Output)
	}
	if event.Action.IsTerminal() && !event.PackageEvent() {
		s.activity.ended.Add(1)
	}
	pkg := e.Package(event.Package)
	packageFailed := event.PackageEvent() && event.Action == testjson.ActionFail
	if !packageFailed {
		return s.Format(event, e)
	}
	noTestFailed := len(pkg.Failed) == 0
	if endedEarly(pkg) || noTestFailed {
		log := strings.Join(packageLog(pkg), "")
		s.printf("%s", log)
	}
	return s.Format(event, e)
}
