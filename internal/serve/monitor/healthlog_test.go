package monitor

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A node with a damaged group is never ready, and its other problems must still be logged.
func TestAReasonThatComesBackIsLoggedAgain(t *testing.T) {
	var out strings.Builder
	log := healthLog{logger: slog.New(slog.NewTextHandler(&out, nil)), logged: map[string]string{}}
	damaged := Finding{&checks[0], "a", "is damaged"}
	for range 2 {
		for range 3 {
			for _, text := range []string{"lacks n2", "lacks n2", "votes", "votes"} {
				log.report([]Finding{damaged, {&checks[0], "b", text}})
			}
		}
		log.report([]Finding{damaged})
	}
	require.Equal(t, []string{"group a is damaged", "group b lacks n2", "group b votes", "group b lacks n2", "group b votes"},
		regexp.MustCompile(`group [^"]*`).FindAllString(out.String(), -1))
}
