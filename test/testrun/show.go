package main

import (
	"strings"

	"gotest.tools/gotestsum/testjson"
)

// show prints a line for each package when it ends, and the output of failed tests. It also prints the package's
// own output if that explains a failure, as it does after a crash or a data race in a child process.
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
	if endedEarly(pkg) || noTestFailed || reportsRace(packageLog(pkg)) {
		log := strings.Join(packageLog(pkg), "")
		s.printf("%s", log)
	}
	return s.Format(event, e)
}
