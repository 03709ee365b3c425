package main

import (
	"regexp"
	"slices"
)

// namedTest matches a driver that is one deterministic test: its package, a colon, and its name.
var namedTest = regexp.MustCompile(`^([a-z][a-z0-9/]*):(Test\w+)$`)

// knownDriver reports whether a mutant may name this driver.
func knownDriver(name string) bool {
	return namedTest.MatchString(name) || slices.ContainsFunc(drivers, func(d driver) bool { return d.name == name })
}

// driversFor returns all listed drivers, and one for each test that a mutant names.
func driversFor(mutants []mutant) []driver {
	all := slices.Clone(drivers)
	for i := range mutants {
		name := mutants[i].by
		parts := namedTest.FindStringSubmatch(name)
		if parts == nil || slices.ContainsFunc(all, func(d driver) bool { return d.name == name }) {
			continue
		}
		all = append(all, driver{name: name, dir: parts[1], module: ".", first: from(1), last: 1,
			args: func(int) []string { return []string{"-test.run", "^" + parts[2] + "$"} }})
	}
	return all
}
