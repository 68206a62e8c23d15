package load

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTemplate evaluates templates on testHost, where 192.0.2.100 is a virtual address.
func TestTemplate(t *testing.T) {
	// want is the whole result, or a part of the error message.
	tests := []struct{ template, want string }{
		{`{{ GetDefaultInterfaces | attr "name" }}`, "eth0"},
		{`{{ GetAllInterfaces | include "name" "^eth10$" | attr "address" }}`, "10.1.0.2"},
		{`{{ . | include "network" "10.0.0.0/8" | attr "name" }}`, "eth10"},
		{`{{ GetInterfaceIPs "eth0" }}`, "192.0.2.1"},
		{`{{ GetInterfaceIPs "eth1" }}`, "nothing"},
		{`{{ GetInterfaceIPs "eth.*" }}`, "2 results"},
		{`{{ GetInterfaceIPs "(" }}`, "fails: GetInterfaceIPs: Unable to compile name regexp"},
		{`{{ GetInterfaceIP "eth10" }}`, "10.1.0.2"},
		{`{{ GetPrivateIPs }}`, "10.1.0.2"},
		{`{{ GetPublicIPs }}`, "nothing"},
		{`{{ GetPrivateIP }}`, "nothing"},
		{`{{ GetAllInterfaces | exclude "flags" "loopback" | attr "address" }}`,
			"2 results on this host: 10.1.0.2, 192.0.2.1"},
		{`{{ GetAllInterfaces | exclude "flags" "loopback" | sort "address" | limit 1 | attr "address" }}`, "10.1.0.2"},
		{`{{ GetAllInterfaces | include "name" "eth10" | math "network" "+17" | attr "address" }}`, "10.1.0.17"},
		{`{{ with index (GetAllInterfaces | include "name" "eth10") 0 }}{{ . | attr "address" }}{{ end }}`, "10.1.0.2"},
		{`{{ GetInterfaceIPs "lo" }}, {{ GetInterfaceIPs "lo" }}`, "127.0.0.1"},
		{`{{ GetInterfaceIPs "none" }}:80`, "nothing"},
		{`{{ GetInterfaceIPs "eth10" }}:80`, "10.1.0.2:80"},
		{`{{ "" }}`, "nothing"},
		{`{{ define "x" }}y{{ end }}`, "nothing"},
		{`{{ define "x" }}{{ template "x" }}{{ end }}{{ template "x" }}`, "fails: "},
		{`{{ attr "name" 1 }}`, `attr "name" expects addresses, got int`},
		{`{{ GetAllInterfaces | sort "+name,-default" }}`, `the key "default" is not available`},
		{`{{ index (GetAllInterfaces) 99 }}`, "index out of range: 99"},
	}
	for _, test := range tests {
		h := newHost(testHost())
		h.vips[netip.MustParseAddr("192.0.2.100")] = true
		got, prob, _ := h.singleResult(test.template, h.preferIPv4)
		if prob.message != "" {
			if !strings.Contains(prob.message, test.want) {
				t.Errorf("%s fails with %q, want %q", test.template, prob.message, test.want)
			}
			continue
		}
		if got != test.want {
			t.Errorf("%s gives %q, want %q", test.template, got, test.want)
		}
	}
}

func TestTemplatesHaveALimit(t *testing.T) {
	const endless = `{{ range 9999999999 }}{{ end }}`
	tooMuch := errTemplateWork.Error()
	grow := func(step string) string { return `{{ $s := "\\" }}{{ range 99 }}{{ $s = ` + step + ` }}{{ end }}` }
	tests := []struct{ template, want string }{
		{endless, tooMuch},
		{`{{ if 0 }}{{ else }}{{ with 1 }}` + endless + `{{ end }}{{ end }}`, tooMuch},
		{`{{ define "x" }}` + endless + `{{ end }}{{ template "x" }}`, tooMuch},
		{`{{ define "x" }}{{ if . }}{{ template "x" slice . 1 }}{{ template "x" slice . 1 }}{{ end }}{{ end }}` +
			`{{ template "x" "` + strings.Repeat("x", 60) + `" }}`, tooMuch},
		{grow(`print $s $s`), tooMuch},
		{grow(`printf "%[1]s%[1]s" $s`), tooMuch},
		{grow(`html $s $s`), tooMuch},
		{grow(`join "name" $s $`), tooMuch},
		{`{{ printf "%999999d" 1 }}`, "below 100"},
		{`{{ printf "%*d" 999999 1 }}`, "below 100"},
		{`{{ 1 }}` + strings.Repeat(" ", maxTemplateLength), "longer than 16 KiB"},
	}
	for _, test := range tests {
		h := newHost(testHost())
		_, prob, causedByHost := h.singleResult(test.template, h.preferIPv4)
		if !strings.Contains(prob.message, test.want) || causedByHost {
			t.Errorf("%.99s fails with %q, want %q", test.template, prob.message, test.want)
		}
	}

	const loop = `{{ range . }}{{ if eq .Name "eth10" }}{{ printf "%s:%02d" (attr "address" .) 80 }}{{ end }}{{ end }}`
	h := newHost(testHost())
	for range 1000 {
		if got, prob, _ := h.singleResult(loop, h.preferIPv4); got != "10.1.0.2:80" {
			t.Fatalf("an ordinary loop gives %q, %q", got, prob.message)
		}
	}
}

// TestTemplateVIP checks that a template never yields a virtual address, even if that comes from another template.
func TestTemplateVIP(t *testing.T) {
	const addresses = `"192.0.2.100/24", '{{ GetInterfaceIPs "eth10" }}/16'`
	const service = `[[service]]
name = "w"
listen = ["192.0.2.100:80"]
real = [{ address = '{{ GetAllInterfaces | include "name" "eth" | attr "address" }}' }]
`
	router := strings.Replace(minimal, `"192.0.2.100/24"`, addresses, 1)
	c := loadText(t, router+service, testHost())
	if got := c.VRRP[0].Addresses[1].String(); got != "10.1.0.2/16" {
		t.Errorf("the second virtual address is %s", got)
	}
	if got := c.Services[0].Real[0].Address.String(); got != "192.0.2.1" {
		t.Errorf("the real server is %s", got)
	}
}

// The library for templates would run "ip" to find the default route.
func TestTemplateRunsNoProgram(t *testing.T) {
	folder := t.TempDir()
	ran := filepath.Join(folder, "ran")
	script := "#!/bin/sh\necho > " + ran + "\necho default via 192.0.2.1 dev eth0\n"
	if err := os.WriteFile(filepath.Join(folder, "ip"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", folder)
	opt := testHost()
	opt.DefaultInterface = nil
	templates := []string{
		`{{ GetDefaultInterfaces }}`, `{{ GetPrivateInterfaces }}`, `{{ GetPublicInterfaces }}`,
		`{{ GetPrivateIP }}`, `{{ GetPublicIP }}`,
		`{{ GetPrivateIPs }}`, `{{ GetPublicIPs }}`, `{{ GetInterfaceIP "eth0" }}`, `{{ GetInterfaceIPs "eth0" }}`,
		`{{ GetAllInterfaces | sort "default" }}`, `{{ GetAllInterfaces | sort "-default" }}`,
	}
	for _, template := range templates {
		newHost(opt).evaluateAll(template)
		if _, err := os.Stat(ran); err == nil {
			t.Fatalf("%s ran the ip program", template)
		}
	}
}

func TestTemplateHostError(t *testing.T) {
	opt := testHost()
	opt.Addresses = func() ([]HostAddress, error) { return nil, errors.New("no netlink") }
	templated := strings.Replace(minimal, `"eth0"`, `"{{ GetInterfaceIP }}"`, 1)
	_, err := tryLoadText(t, templated, opt)
	if err == nil || !strings.Contains(err.Error(), "cannot evaluate the template: no netlink") {
		t.Errorf("got %v", err)
	}
}

func TestHost(t *testing.T) {
	addresses, err := HostAddresses()
	if err != nil {
		t.Fatal(err)
	}
	names, err := HostInterfaces()
	if err != nil {
		t.Fatal(err)
	}
	loopback := false
	for _, a := range addresses {
		loopback = loopback || a.Prefix.Addr().IsLoopback()
	}
	if !loopback || len(names) == 0 {
		t.Errorf("addresses %v, interfaces %v", addresses, names)
	}
}
