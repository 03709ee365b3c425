package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/access"
)

func TestRulesAsText(t *testing.T) {
	t.Parallel()
	keys := func(right access.Right, group, from, to string) access.Rule {
		return access.Rule{Rights: right, Group: group, From: []byte(from), To: []byte(to)}
	}
	for _, x := range []struct {
		rule    access.Rule
		written string
		also    []string
	}{
		{prefix(access.Read|access.Write, "kv", "topics/"), "read,write kv:topics/*",
			[]string{"write,read  kv:topics/*", "read, write kv:topics/*", `read,write kv:"topics/"*`}},
		{keys(access.Read, "kv", "a b", "a b\x00"), "read kv:a b", []string{`read kv:"a b"`}},
		{keys(access.Read, "kv", "a*", "a*\x00"), `read kv:"a*"`, nil},
		{prefix(access.Read, "kv", "a*"), `read kv:a**`, nil},
		{prefix(access.Read, "kv", "\xff"), `read kv:"\xff"*`, []string{`read kv:["\xff",)`}},
		{keys(access.Read, "kv", "a", "c"), "read kv:[a,c)", []string{`read kv:["a","c")`}},
		{keys(access.Read, "kv", "a,", ""), `read kv:["a,",)`, nil},
		{keys(access.Read, "kv", "", "c"), "read kv:[,c)", nil},
		{keys(access.Read, "kv", "[a", "[a\x00"), `read kv:"[a"`, nil},
		{access.Rule{Rights: access.Lease, Group: "kv"}, "lease kv", []string{"lease kv:"}},
		{access.Rule{Rights: access.Read}, "read *", []string{"read"}},
		{prefix(access.Read|access.Lease, "", "jobs/"), "read,lease *:jobs/*", nil},
		{access.Rule{Rights: access.Read, Group: "a:*"}, `read "a:*"`, nil},
	} {
		require.Equal(t, x.written, x.rule.String())
		for _, text := range append(x.also, x.written) {
			rule, err := access.ParseRule(text)
			require.NoError(t, err)
			require.Equal(t, x.written, rule.String(), text)
			require.Equal(t, access.SetRole(access.Role{Name: "r", Rules: []access.Rule{x.rule}}),
				access.SetRole(access.Role{Name: "r", Rules: []access.Rule{rule}}), text)
		}
	}
	for text, says := range map[string]string{
		"":                   "expected one or more of read, write",
		"raed kv":            `found "raed"`,
		"read topics/*":      "expected a group before the keys, as in kv:topics/*",
		"admin kv:a":         "as admin does not apply to keys",
		"lease kv:a":         "as lease does not apply to keys",
		"read kv:[a,c]":      "expected [FROM,TO)",
		"read kv:[a":         "expected [FROM,TO)",
		`read kv:"a`:         "expected a closing quote",
		`read kv:"a"b`:       "expected nothing after the key",
		`read "kv"topics/or`: "expected : behind",
	} {
		_, err := access.ParseRule(text)
		require.ErrorContains(t, err, says, text)
	}
}

func FuzzParseRule(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		rule, err := access.ParseRule(text)
		if err != nil {
			return
		}
		again, err := access.ParseRule(rule.String())
		require.NoError(t, err, rule.String())
		require.Equal(t, rule.String(), again.String())
		require.Equal(t, access.SetRole(access.Role{Rules: []access.Rule{rule}}),
			access.SetRole(access.Role{Rules: []access.Rule{again}}))
	})
}
