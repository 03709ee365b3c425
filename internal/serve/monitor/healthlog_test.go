package monitor

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
)

// A node with a damaged group is never ready, and its other problems must still be logged.
func TestAReasonThatComesBackIsLoggedAgain(t *testing.T) {
	var out strings.Builder
	log := healthLog{logger: slog.New(slog.NewTextHandler(&out, nil)), logged: map[string]string{}}
	damaged := Finding{Check: &checks[0], Group: "a", Text: "is damaged"}
	for range 2 {
		for range 3 {
			for _, text := range []string{"lacks n2", "lacks n2", "votes", "votes"} {
				log.report([]Finding{damaged, {Check: &checks[0], Group: "b", Text: text}})
			}
		}
		log.report([]Finding{damaged})
	}
	require.Equal(t, []string{"group a is damaged", "group b lacks n2", "group b votes", "group b lacks n2", "group b votes"},
		regexp.MustCompile(`group [^"]*`).FindAllString(out.String(), -1))
}

func TestEveryCheckHasANextStep(t *testing.T) {
	for _, c := range append(checks, placedLeader) {
		require.NotEmpty(t, diagnosis.NextStep(c.code), c.Name)
	}
}

func TestAStartIsWorthAWarningOnceItStandsStill(t *testing.T) {
	var out strings.Builder
	log := healthLog{logger: slog.New(slog.NewTextHandler(&out, nil)), logged: map[string]string{}}
	joining := Finding{Check: &Check{code: diagnosis.Joining, Level: Unready}, Text: "joining"}
	for range 2 * patientRuns {
		joining.copied++
		log.report([]Finding{joining})
	}
	require.NotContains(t, out.String(), "WARN")
	for range 2 * patientRuns {
		log.report([]Finding{joining})
	}
	require.Equal(t, 1, strings.Count(out.String(), "WARN"))
}
