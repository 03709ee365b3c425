package config_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// fill sets every value below v, and returns a function for each that changes it.
func fill(v reflect.Value) (changes []func()) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			changes = append(changes, fill(v.Field(i))...)
		}
		return changes
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return fill(v.Index(0))
	case reflect.String:
		v.SetString("a")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
	return []func(){v.SetZero}
}

func TestEveryKeyIsReloadedOrNeedsARestart(t *testing.T) {
	var running config.Config
	var reloaded []string
	for i := range fill(reflect.ValueOf(&running).Elem()) {
		var file config.Config
		fill(reflect.ValueOf(&file).Elem())[i]()
		next := running.Reloaded(&file)
		applied := text.ChangedFields(running, next)
		require.Len(t, slices.Concat(applied, text.ChangedFields(next, file)), 1, "value %d", i)
		reloaded = append(reloaded, applied...)
	}
	// docs/operations/reload.md lists these, and kv.Host.Reload has to apply them.
	require.ElementsMatch(t, []string{
		"log_level", "archive.keep", "limits.memory_budget", "limits.scrub_bytes_per_second",
		"limits.snapshot_bytes_per_second",
		"groups[0].keep_bytes", "groups[0].keep_for", "groups[0].trim_hours", "groups[0].trim_any_hour_from",
		"groups[0].trim_any_age_from", "groups[0].keep_history", "groups[0].keep_history_bytes",
		"groups[0].snapshot_every_bytes", "groups[0].snapshot_every_entries",
	}, reloaded)
}
