package names

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The maximum lengths of names, in bytes.
const (
	MaxTopic  = 127
	MaxGroup  = 255
	MaxClient = 255
)

// A consumer group's retry and dead-letter topics are named by a prefix and the group's name.
const (
	RetryPrefix      = "%RETRY%"
	DeadLetterPrefix = "%DLQ%"
)

// ErrInvalid is wrapped by every error of this package.
var ErrInvalid = errors.New("invalid name")

// Topic checks a topic's name. A retry or dead-letter topic must name a group.
func Topic(name string) error {
	if group, ok := GroupOf(name); ok {
		if Group(group) != nil || len(name) > MaxTopic {
			return invalid(name, "topic", fmt.Sprintf("a group after the prefix, and at most %d bytes", MaxTopic))
		}
		return nil
	}
	if !Standard(name) || len(name) > MaxTopic {
		return invalid(name, "topic", fmt.Sprintf("1 to %d letters, digits, _, -, %% and |", MaxTopic))
	}
	return nil
}

// Group checks the name of a consumer or producer group. It allows more than Standard does, because
// not all clients check names. Slashes separate the parts of the store's keys. A valid name can
// still be too long for a retry topic, so check derived names with Topic.
func Group(name string) error {
	if name == "" || len(name) > MaxGroup || !utf8.ValidString(name) ||
		strings.Contains(name, "/") || strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return invalid(name, "group", fmt.Sprintf("1 to %d bytes of printable text without /", MaxGroup))
	}
	return nil
}

// Client checks a client ID. Applications choose a part of it, so any text without control
// characters is valid, including slashes.
func Client(id string) error {
	if id == "" || len(id) > MaxClient || strings.ContainsFunc(id, unicode.IsControl) {
		return invalid(id, "client", fmt.Sprintf("1 to %d bytes without control characters", MaxClient))
	}
	return nil
}

// GroupOf returns the group that owns a retry or dead-letter topic, and false for other topics.
func GroupOf(topic string) (group string, ok bool) {
	if group, ok = strings.CutPrefix(topic, RetryPrefix); ok {
		return group, true
	}
	return strings.CutPrefix(topic, DeadLetterPrefix)
}

// Standard reports whether RocketMQ's Java client accepts a name for a group.
func Standard(name string) bool {
	return name != "" && len(name) <= MaxGroup && !strings.ContainsFunc(name, forbidden)
}

func forbidden(c rune) bool {
	return !(('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') ||
		('0' <= c && c <= '9') || strings.ContainsRune("_-%|", c))
}

// invalid quotes only the start of the name, which can be as long as a frame.
func invalid(name, kind, expected string) error {
	return fmt.Errorf("%w: %.140q (%d bytes) is no name for a %s: expected %s",
		ErrInvalid, name, len(name), kind, expected)
}
