package lab

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// LoadSpec reads a lab from a TOML file.
func LoadSpec(path string) (Spec, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Spec{}, fmt.Errorf("reading the lab: %w", err)
	}
	spec, err := ParseSpec(safetext.Decode(string(text)))
	if err != nil {
		return Spec{}, fmt.Errorf("%s: %w", path, err)
	}
	if len(spec.Steps) == 0 {
		return Spec{}, fmt.Errorf("%s: there is no [[step]], so nothing to play", path)
	}
	return spec, nil
}

// ParseSpec reads a lab from TOML. The defaults are those of DefaultSpec. It returns all errors together.
func ParseSpec(text string) (Spec, error) {
	var mode struct {
		Lab struct {
			Forward string `toml:"forward"`
		} `toml:"lab"`
	}
	if _, err := toml.Decode(text, &mode); err != nil {
		return Spec{}, specError(err)
	}

	spec := DefaultSpec(cmp.Or(mode.Lab.Forward, ForwardDR))
	defaults := spec.Services
	spec.Services = nil
	meta, err := toml.Decode(text, &spec)
	if err != nil {
		return Spec{}, specError(err)
	}

	var errs []error
	for _, key := range meta.Undecoded() {
		tableName := key[0]
		legal := cmp.Or(legalKeys[tableName], "[lab], [client], [[service]], [[step]]")
		errs = append(errs, fmt.Errorf("%s: unknown key (allowed: %s)", key, legal))
	}
	if len(spec.Services) == 0 {
		spec.Services = defaults
	}
	errs = append(errs, spec.Validate())
	if err := errors.Join(errs...); err != nil {
		return Spec{}, err
	}
	return spec, nil
}

func specError(err error) error {
	if parse, ok := errors.AsType[toml.ParseError](err); ok {
		return fmt.Errorf("line %d: %s", parse.Position.Line, parse.Message)
	}
	if m := typeMismatch.FindStringSubmatch(err.Error()); m != nil {
		line := m[1]
		key := m[2]
		goType := m[3]
		return fmt.Errorf("line %s: %s: expected %s", line, key, describeType(goType, key))
	}
	return err
}

// describeType describes the values that a key of this type takes.
func describeType(goType, key string) string {
	switch goType {
	case "slice":
		return "a [[" + key + "]] with two brackets"
	case "integer":
		return "a whole number"
	case "string":
		return "a text in quotes"
	case "boolean":
		return "true or false"
	}
	return goType
}

// typeMismatch matches the library's error about a value of the wrong type.
var typeMismatch = regexp.MustCompile(
	`line (\d+) \(last key "([^"]*)"\): incompatible types: .* destination has type (\w+)`)

// legalKeys lists the keys of each table.
var legalKeys = map[string]string{
	"lab": "directors, real_servers, directors_serve, forward, private_real, ipv6, " +
		"interval, preempt, check_every, check_fall, check_rise, check_vip, vmac, extra",
	"client":  "udp, tcp, timeout",
	"service": "name, protocol, port, real_port, scheduler, stream, extra",
	"step":    "do, node, process, for",
}

// Validate returns an error that lists all invalid values of s.
func (s Spec) Validate() error {
	var errs []error
	bad := func(key string, value any, legal string) {
		errs = append(errs, fmt.Errorf("%s = %v: must be %s", key, value, legal))
	}
	between := func(key string, n, low, high int) {
		if n < low || n > high {
			bad(key, n, fmt.Sprintf("%d to %d", low, high))
		}
	}
	durationBetween := func(key string, d, low, high time.Duration) {
		if d < low || d > high {
			bad(key, d, fmt.Sprintf("%s to %s", low, high))
		}
	}

	between("lab.directors", s.Lab.Directors, 1, 8)
	modes := []string{ForwardDR, ForwardTUN, ForwardNAT, ForwardSNAT, ForwardNone}
	if !slices.Contains(modes, s.Lab.Forward) {
		bad("lab.forward", fmt.Sprintf("%q", s.Lab.Forward), "one of "+strings.Join(modes, ", "))
	}
	directorsCanServe := s.Lab.Forward == ForwardDR || s.Lab.Forward == ForwardTUN
	if s.Lab.DirectorsServe && !directorsCanServe {
		bad("lab.directors_serve", true, "false with forward = "+s.Lab.Forward)
	}
	canBePrivate := s.Lab.Forward == ForwardDR && !s.Lab.DirectorsServe
	if s.Lab.PrivateReal && !canBePrivate {
		bad("lab.private_real", true, "false, except with forward = dr and without directors_serve")
	}
	switch {
	case s.Balances() && s.Lab.DirectorsServe:
		between("lab.real_servers", s.Lab.RealServers, 0, 32)
	case s.Balances():
		between("lab.real_servers", s.Lab.RealServers, 1, 32)
	case s.Lab.RealServers != 0:
		bad("lab.real_servers", s.Lab.RealServers, "0 with forward = none")
	}

	durationBetween("lab.interval", s.Lab.Interval, 10*time.Millisecond, 40950*time.Millisecond)
	if s.Lab.Interval%(10*time.Millisecond) != 0 {
		bad("lab.interval", s.Lab.Interval, "a multiple of 10ms")
	}
	durationBetween("lab.check_every", s.Lab.CheckEvery, 100*time.Millisecond, time.Hour)
	between("lab.check_fall", s.Lab.CheckFall, 1, 100)
	between("lab.check_rise", s.Lab.CheckRise, 1, 100)

	between("client.udp", s.Client.UDP, 0, 10000)
	between("client.tcp", s.Client.TCP, 0, 10000)
	if s.Client.UDP == 0 && s.Client.TCP == 0 {
		errs = append(errs, errors.New("client: udp and tcp are both 0: nothing would be sent"))
	}
	durationBetween("client.timeout", s.Client.Timeout, 10*time.Millisecond, time.Minute)

	errs = append(errs, s.validateServices()...)
	for i, step := range s.Steps {
		errs = append(errs, step.validate(s, i+1)...)
	}
	return errors.Join(errs...)
}

func (s Spec) validateServices() []error {
	var errs []error
	seen := map[string]bool{}
	for i, service := range s.Services {
		label := service.Name
		if label == "" {
			label = fmt.Sprintf("#%d", i+1)
		}
		where := fmt.Sprintf("service %q", label)
		bad := func(key string, value any, legal string) {
			errs = append(errs, fmt.Errorf("%s: %s = %v: must be %s", where, key, value, legal))
		}

		needsEscaping := strings.ContainsAny(service.Name, "\"\\\n")
		if service.Name == "" || needsEscaping {
			bad("name", fmt.Sprintf("%q", service.Name), "a name")
		}
		if service.Protocol != "udp" && service.Protocol != "tcp" {
			bad("protocol", fmt.Sprintf("%q", service.Protocol), "udp or tcp")
		}
		if lower := strings.ToLower(service.Scheduler); service.Scheduler != lower {
			bad("scheduler", fmt.Sprintf("%q", service.Scheduler), strconv.Quote(lower))
		}
		if service.Port == 0 {
			bad("port", 0, "1 to 65535")
		}
		if service.Stream && service.Protocol != "tcp" {
			bad("stream", true, "false, except for tcp")
		}
		mapsPort := service.RealPort != 0 && service.RealPort != service.Port
		if mapsPort && !Translates(s.Lab.Forward) {
			bad("real_port", service.RealPort, "the port of the service; only nat and snat map ports")
		}

		name := "name " + service.Name
		port := fmt.Sprintf("%s port %d", service.Protocol, service.Port)
		for _, key := range []string{name, port} {
			if seen[key] {
				errs = append(errs, fmt.Errorf("%s: %s is taken by an earlier service", where, key))
			}
			seen[key] = true
		}
	}
	return errs
}
