package sql92

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var separators = strings.NewReplacer("=", "\x01", ";", "\x02")

// outcome returns "true" or "false", or "neither" for an unknown result or a failed conversion.
func outcome(t *testing.T, expression, properties string) string {
	for result, e := range map[string]string{"true": expression, "false": "NOT (" + expression + "\n)"} {
		f, err := Parse(e)
		require.NoError(t, err, e)
		if f.matches(separators.Replace(properties)) {
			return result
		}
	}
	return "neither"
}

func TestExpressions(t *testing.T) {
	t.Parallel()
	const properties = "TAGS=paid;n=1;n=5;n=;x=2.5;big=3000000000;s=it's;yes=TRUE;empty=;nan=NaN;wide=５;padded= 1e1f"
	for want, expressions := range map[string][]string{
		"true": {
			"TAGS = 'paid'", "TAGS in ('a', 'paid') and n between 5 and 6", "n NOT BETWEEN 6 AND 1", "n > -1", "n = 5L",
			"x > 2.", "n > x", "big > 2147483648", "s = 'it''s'", "yes = TRUE", "s = FALSE", "empty IS NULL",
			"n IS NOT NULL", "none = none2", "n <> none", "none = 1 OR n = 5", "n = 5 OR s = 1", "nan > 1e308",
			"wide = 5", "padded = 10.0", "s CONTAINS 't'", "s STARTSWITH 'it'", "s NOT ENDSWITH 'it'",
			"n = 5 OR n = 1 AND n = 2", "n /* five */ = -- five\n5", "n = - -5", "NOT n",
		},
		"false": {
			"tags IS NOT NULL", "n = '05'", "n NOT IN ('5')", "none = 1 AND n = 1", "yes", "NOT n = 5",
			"none CONTAINS 'a'", "none NOT CONTAINS 'a'", "s CONTAINS ''", "n BETWEEN 6 AND none",
		},
		"neither": {
			"none = 1", "none > 1", "none IN ('a')", "none = 1 OR n = 1", "NULL", "-n < 0", "n BETWEEN 1 AND none",
			"x > 2", "big > 1", "s = 1 OR n = 5", "s > n", "TRUE = yes",
		},
	} {
		for _, e := range expressions {
			require.Equal(t, want, outcome(t, e, properties), e)
		}
	}
}

func TestErrorsNameThePosition(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"":                        "character 1: expected a property, a literal or (, found the end",
		"a = 'é' AND b != 1":      "character 15: unexpected character '!'",
		"a LIKE 'x%'":             `character 3: expected an operator or the end, found "LIKE"`,
		"(a = 1":                  "character 7: expected ), found the end",
		"a = 'x":                  "character 5: the string has no closing quote",
		"a > 'x'":                 "character 5: expected a number or a property",
		"a = NULL":                "character 5: NULL cannot be compared",
		"a IN (1)":                "character 7: expected a string",
		"1 IN ('1')":              "character 1: expected a property before IN",
		"a NOT NULL":              "character 7: expected BETWEEN, IN",
		"a BETWEEN 2 AND 1":       "character 11: the lower bound",
		"a = 1 AND 2":             "character 11: expected a condition",
		"TRUE = 1":                "character 8: expected TRUE or FALSE",
		"a > 0.0":                 "character 5: a decimal number",
		"a > 9223372036854775808": "character 5: an integer must fit",

		strings.Repeat("(", maxBytes):         "character 102: an expression is nested at most 100 deep",
		strings.Repeat("a OR ", maxTerms):     "at most 2048 operands and operators",
		strings.Repeat(" ", maxBytes) + "a=1": "at most 32768 bytes",
	} {
		_, err := Parse(expression)
		require.ErrorContains(t, err, want, "%.40s", expression)
	}
}

func TestWorkIsLinearAndCounted(t *testing.T) {
	t.Parallel()
	const levels = maxDepth / 2
	nested, err := Parse(strings.Repeat("-(", levels) + "a" + strings.Repeat(" BETWEEN 1 AND 2)", levels) + " IS NULL")
	require.NoError(t, err)
	require.True(t, nested.matches("a\x011"))

	wide, err := Parse(strings.Repeat("a CONTAINS 'y' OR ", 100) + "FALSE")
	require.NoError(t, err)
	require.False(t, wide.matches("a\x01"+strings.Repeat("x", 10_000)))
	require.InEpsilon(t, 100*10_000, wide.Work(), 0.1)
}

// FuzzFilter checks that an expression and its negation never both match, and that a result does not
// depend on earlier messages. The input is an expression, a NUL byte and properties.
func FuzzFilter(f *testing.F) {
	f.Add("a NOT BETWEEN -1 AND 2.5e3 OR TAGS IN ('x', 'y''') /* */\x00a\x017\x02TAGS\x01x")
	f.Fuzz(func(t *testing.T, input string) {
		expression, properties, _ := strings.Cut(input, "\x00")
		filter, err := Parse(expression)
		if err != nil {
			require.Contains(t, err.Error(), "SQL filter")
			return
		}
		matches := filter.matches(properties)
		filter.matches("a\x01x\x02b\x011\x02TAGS\x01y")
		require.Equal(t, matches, filter.matches(properties))
		if negation, err := Parse("NOT (" + expression + ")"); err == nil && matches {
			require.False(t, negation.matches(properties))
		}
	})
}
