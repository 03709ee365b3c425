package cli

import (
	"cmp"
	"flag"
)

// Invocation returns the program's name as its user types it in a shell.
func (c *Call) Invocation() string {
	if c.program == nil {
		return "ledgerkv"
	}
	return cmp.Or(c.program.Invocation, c.program.Name)
}

// Given returns those of the flags that were on the command line, as words for another one.
func (c *Call) Given(flagNames ...string) (words []string) {
	for _, name := range flagNames {
		if c.flags == nil || !c.flags.Changed(name) {
			continue
		}
		switch f := c.flags.Lookup(name); {
		case f.NoOptDefVal == "":
			words = append(words, dashed(name), f.Value.String())
		case f.Value.String() == f.NoOptDefVal:
			words = append(words, dashed(name))
		}
	}
	return words
}

// FindVerb returns one of the program's verbs with its flags, or nil if there is no such verb.
func (c *Call) FindVerb(name string) (*Verb, *flag.FlagSet) {
	if c.program == nil || c.program.verb(name) == nil {
		return nil, nil
	}
	v := c.program.verb(name)
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	v.Define(flags)
	return v, flags
}

// advisedError is an error whose text Program.Advise has rewritten.
type advisedError struct {
	error
	text string
}

// Error implements error.
func (e advisedError) Error() string { return e.text }

// Unwrap returns the original error.
func (e advisedError) Unwrap() error { return e.error }
