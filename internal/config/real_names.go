package config

import "slices"

// Label returns how people see a real server with the given address: with its name first, if it has one.
func Label(name, address string) string {
	if name == "" {
		return address
	}
	return name + " (" + address + ")"
}

// Label returns the server's name, if it has one, and its address.
func (r Real) Label() string { return Label(r.Name, r.String()) }

// IsCalled reports whether the server has this name, which may be empty.
func (r Real) IsCalled(name string) bool { return name != "" && r.Name == name }

// ResolveReals replaces each word that's the name of a real server with the addresses of all servers that have that
// name, in the form of Real.String. Unless service is empty, only that service's servers count.
func (c *Config) ResolveReals(service string, words ...string) (resolved []string) {
	addresses := make(map[string][]string) // by name
	for i := range c.Services {
		s := &c.Services[i]
		if service != "" && s.Name != service {
			continue
		}
		for _, r := range s.Real {
			if r.Name != "" && !slices.Contains(addresses[r.Name], r.String()) {
				addresses[r.Name] = append(addresses[r.Name], r.String())
			}
		}
	}
	for _, word := range words {
		if named := addresses[word]; named != nil {
			resolved = append(resolved, named...)
		} else {
			resolved = append(resolved, word)
		}
	}
	return resolved
}
