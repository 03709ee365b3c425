package catalog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
)

// Record is the stored state of a topic. Older brokers read only the fields of namesrv.Topic.
type Record struct {
	namesrv.Topic
	// Order and MessageType are kept for RocketMQ's tools. They do not affect the broker.
	Order       bool   `json:"order,omitempty"`
	MessageType string `json:"messageType,omitempty"`

	// Deleted marks a topic that does not exist. It has no queues and no permissions.
	Deleted bool `json:"deleted,omitempty"`
	// Floors has the first visible offset of each queue that had messages before a deletion. The map
	// is never modified.
	Floors map[int32]int64 `json:"floors,omitempty"`
	// Since is the time, in Unix nanoseconds, when the topic was last deleted or created
	// again. It is 0 for a topic that was never deleted.
	Since int64 `json:"since,omitempty"`
}

// Outlived reports whether the topic was deleted after the log accepted a message for it.
func (r *Record) Outlived(accepted time.Time) bool {
	return r.Deleted || (r.Since != 0 && accepted.UnixNano() < r.Since)
}

// Config is a topic as RocketMQ's tools send and receive it.
type Config struct {
	namesrv.Topic
	Order      bool              `json:"order"`
	Attributes map[string]string `json:"attributes"`
	FilterType string            `json:"topicFilterType"`
	SysFlag    int               `json:"topicSysFlag"`
}

const typeAttribute = "message.type"

// attributes are the supported attributes with their values.
var attributes = map[string][]string{
	typeAttribute:    {"UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED"},
	"queue.type":     {"SimpleCQ"},
	"cleanup.policy": {"DELETE"},
	"reserve.time":   {"-1"},
}

// Config returns the topic for RocketMQ's tools.
func (r *Record) Config() Config {
	c := Config{Topic: r.Topic, Order: r.Order, Attributes: map[string]string{}, FilterType: "SINGLE_TAG"}
	if r.MessageType != "" {
		c.Attributes[typeAttribute] = r.MessageType
	}
	return c
}

// Apply returns the record with the settings of a Config that has passed CheckAttributes.
// Attributes that the Config does not name keep their values.
func (r Record) Apply(c Config) Record {
	r.Topic, r.Order, r.Deleted = c.Topic, c.Order, false
	for name, value := range c.Attributes {
		switch name {
		case typeAttribute, "+" + typeAttribute:
			r.MessageType = value
		case "-" + typeAttribute:
			r.MessageType = ""
		}
	}
	return r
}

// ParseAttributes parses a list such as "+message.type=FIFO,-queue.type". It returns only the first
// few entries of a list that is too long to be valid.
func ParseAttributes(list string) map[string]string {
	all := map[string]string{}
	for entry := range strings.SplitSeq(list, ",") {
		if name, value, _ := strings.Cut(entry, "="); name != "" && len(all) <= 3*len(attributes) {
			all[name] = value
		}
	}
	return all
}

// CheckAttributes refuses the attributes that ask for behavior that this broker lacks. A name can
// have the prefix "+" to set it or "-" to remove it. Exported topics have no prefix.
func (c *Config) CheckAttributes() error {
	for name, value := range c.Attributes {
		bare, remove := strings.CutPrefix(name, "-")
		if !remove {
			bare = strings.TrimPrefix(name, "+")
		}
		values, ok := attributes[bare]
		if !ok {
			return fmt.Errorf("the topic attribute %.40q is not supported", name)
		}
		if !remove && !slices.Contains(values, value) {
			return fmt.Errorf("expected %s for the topic attribute %s, found %.40q",
				strings.Join(values, " or "), bare, value)
		}
	}
	return nil
}
