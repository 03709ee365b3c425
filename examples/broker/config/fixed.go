package config

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// fixedText lists RocketMQ's keys that change what clients see or who has access, and that this
// broker does not implement. Each line has the values that describe this broker, separated by "|".
// The comment above a line explains why other values have no effect.
//
//go:embed fixed.txt
var fixedText string

// fixedKey is a line of fixedText.
type fixedKey struct {
	values []string
	reason string
}

func fixedKeys() map[string]fixedKey {
	all, reason := map[string]fixedKey{}, ""
	for line := range strings.Lines(fixedText) {
		line = strings.TrimSpace(line)
		if after, ok := strings.CutPrefix(line, "# "); ok {
			reason = after
		} else if key, values, ok := strings.Cut(line, "="); ok {
			all[key] = fixedKey{strings.Split(values, "|"), reason}
		}
	}
	return all
}

// check returns an error if the broker would not behave as the value says. An empty value selects
// the default.
func (k fixedKey) check(value string) error {
	value = strings.Join(strings.Fields(value), " ")
	if value == "" || slices.ContainsFunc(k.values, func(v string) bool { return strings.EqualFold(v, value) }) {
		return nil
	}
	if k.values[0] == "" {
		return fmt.Errorf("expected no value: %s", k.reason)
	}
	return fmt.Errorf("expected %s: %s", strings.Join(k.values, " or "), k.reason)
}

// checkFixed reports the settings that the broker cannot honor: with an error if it is unsafe to
// ignore them, and otherwise with a warning. As in RocketMQ, a key's last line wins.
func (f *file) checkFixed() {
	byLine := func(a, b string) int { return f.lines[a] - f.lines[b] }
	for _, key := range slices.SortedFunc(maps.Keys(f.values), byLine) {
		k, fixed := f.fixed[key]
		if !fixed {
			continue
		}
		switch err := k.check(f.values[key]); {
		case err == nil:
		case f.unsafeToIgnore(key):
			f.faults = append(f.faults,
				fmt.Errorf("line %d: %s=%s is not supported; %w", f.lines[key], key, f.values[key], err))
		default:
			f.warn(key, k.reason)
		}
	}
	if strings.EqualFold(f.values["traceTopicEnable"], "true") && !f.config.AutoCreateTopics {
		f.warn("traceTopicEnable", "with autoCreateTopicEnable=false, create the trace topic with mqadmin updateTopic")
	}
}

// unsafeToIgnore reports whether ignoring a fixed key's value would weaken access control or durability.
func (f *file) unsafeToIgnore(key string) bool {
	switch key {
	case "authenticationEnabled", "authorizationEnabled":
		return true
	case "messageStorePlugIn": // tiered storage keeps the messages that expire here
		return true
	case "enableControllerMode": // without an election, each broker would be a master with the only copy
		return !f.elected
	case "inSyncReplicas", "minInSyncReplicas":
		copies, err := strconv.Atoi(f.values[key])
		return err != nil || copies > len(f.config.Peers)/2+1
	}
	return false
}
