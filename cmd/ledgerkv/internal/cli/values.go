package cli

import (
	"errors"
	"flag"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
)

// setting adapts a flag of package flag to pflag. Setting it marks it as set in both flag sets.
//
// It gives the standard types of flags the syntax of package units. An integer flag is a size if its
// usage calls the value `bytes`.
type setting struct {
	pflag.Value
	flags *flag.FlagSet
	name  string
}

// expected describes the values of each type of flag, as package flag doesn't. int stands for
// int64, too.
var expected = map[string]string{
	"bool": "expected true or false",
	"int":  "expected a whole number",
	"uint": "expected a whole number, 0 or more",
}

// Set implements pflag.Value.
func (s setting) Set(text string) error {
	kind := strings.TrimSuffix(s.Type(), "64")
	text, err := s.inGoSyntax(kind, text)
	if err != nil {
		return err
	}
	err = s.flags.Set(s.name, text)
	if err != nil && expected[kind] != "" {
		return errors.New(expected[kind])
	}
	return err
}

// leadingZeros matches the zeros that would make package flag read a number as octal.
var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*([0-9])`)

// inGoSyntax rewrites a value for package flag.
func (s setting) inGoSyntax(kind, text string) (string, error) {
	switch kind {
	case "duration":
		d, err := units.Duration(text)
		return d.String(), err
	case "int", "uint":
		text = leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2")
		placeholder, _ := flag.UnquoteUsage(s.flags.Lookup(s.name))
		if _, err := strconv.ParseInt(text, 0, 64); err != nil && placeholder == "bytes" {
			size, err := units.Size(text)
			return strconv.FormatUint(size, 10), err
		}
	}
	return text, nil
}
