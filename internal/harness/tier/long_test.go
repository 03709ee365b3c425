//go:build long

package tier

import "testing"

func TestTheBuildTagSelectsTheLongForm(t *testing.T) {
	if Pick("short", "long") != "long" || Seed() == 1 {
		t.Fatal("expected full sizes and fresh seeds")
	}
}
