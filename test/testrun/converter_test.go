package main

import (
	"bytes"
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

func TestPackagesBehindADeadGuestRunInANewOne(t *testing.T) {
	test2json, err := buildTest2json(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var events, printed bytes.Buffer
	c := &converter{
		ctx:     t.Context(),
		program: test2json,
		events:  &events,
	}
	var guests [][]string
	runGuest := func(steps iter.Seq[guest.Step]) ([]guest.Result, error) {
		this := len(guests)
		guests = append(guests, nil)
		for s := range steps {
			guests[this] = append(guests[this], s.Name)
			c.begin(s)
			fmt.Fprint(c, "\x16=== RUN   TestOne\n")
			if s.Name == "b" {
				return nil, guest.ErrHung
			}
			fmt.Fprint(c, "\x16--- PASS: TestOne (0.00s)\n\x16PASS\n")
			c.end(guest.Result{Name: s.Name})
		}
		return nil, nil
	}
	printf := func(format string, args ...any) { fmt.Fprintf(&printed, format, args...) }
	steps := []guest.Step{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	err = c.follow(newQueue(steps), runGuest, printf)
	if err != nil {
		t.Fatal(err)
	}
	wantGuests := [][]string{{"a", "b"}, {"c", "d"}}
	if diff := cmp.Diff(wantGuests, guests); diff != "" {
		t.Errorf("unexpected packages in the guests (-want +got)\n%s", diff)
	}
	want := outcomes{
		{"a", "TestOne"}: passed,
		{"b", "TestOne"}: failed,
		{pkg: "b"}:       failed,
		{"c", "TestOne"}: passed,
		{"d", "TestOne"}: passed,
	}
	e := scan(t, events.String())
	if diff := cmp.Diff(want, outcomesOf(e)); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s", diff)
	}
	if !strings.Contains(printed.String(), guest.ErrHung.Error()) {
		t.Errorf("printed %q, want the reason why the guest ended", &printed)
	}
}

func TestGuestThatRunsNothingIsAnError(t *testing.T) {
	c := &converter{ctx: t.Context()}
	neverBoots := func(iter.Seq[guest.Step]) ([]guest.Result, error) { return nil, guest.ErrBoot }
	err := c.follow(newQueue([]guest.Step{{Name: "a"}}), neverBoots, t.Logf)
	if err != guest.ErrBoot {
		t.Errorf("follow = %v, want ErrBoot", err)
	}
}

func TestLinesOfTwoGuestsDoNotMix(t *testing.T) {
	var events bytes.Buffer
	one := &wholeLines{to: &events}
	two := &wholeLines{to: &events}
	fmt.Fprint(one, "first\nthi")
	fmt.Fprint(two, "second\n")
	fmt.Fprint(one, "rd\n")
	if want := "first\nsecond\nthird\n"; events.String() != want {
		t.Errorf("the events are %q, want %q", &events, want)
	}
}
