package config

import (
	"cmp"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv"
)

// LogsJSON reports whether the node's log is JSON.
func (c *Config) LogsJSON() bool { return c.LogFormat == "json" }

// Observe returns the settings of the slow log and the audit log.
func (c *Config) Observe() kv.ObserveOptions {
	opts := kv.ObserveOptions{AuditLog: c.AuditLog, FullKeys: c.LogFullKeys}
	if c.SlowRequest != nil {
		opts.SlowRequest = cmp.Or(time.Duration(*c.SlowRequest), -1)
	}
	return opts
}

func (c *Config) checkLogFormat() error {
	if c.LogFormat != "" && c.LogFormat != "text" && !c.LogsJSON() {
		return fmt.Errorf("log_format: expected text or json, found %s", text.Found(c.LogFormat))
	}
	return nil
}

// logFlags are the flags of the log's format, the slow log and the audit log.
type logFlags struct {
	format, slow, audit string
	fullKeys            boolValue
}

func (f *logFlags) define(flags *flag.FlagSet) {
	flags.StringVar(&f.format, "log-format", "", "log `format`: text or json (default text)")
	flags.StringVar(&f.slow, "slow-request", "",
		"`duration` from which a request counts as slow and may be logged; 0 logs none (default 500ms)")
	flags.StringVar(&f.audit, "audit-log", "", "audit log `file` (default off)")
	flags.Var(&f.fullKeys, "log-full-keys", "show whole keys in the log and the audit log, not only their prefixes")
}

func (f *logFlags) apply(c *Config) (err error) {
	c.LogFormat = cmp.Or(f.format, c.LogFormat)
	f.fullKeys.apply(&c.LogFullKeys)
	if f.slow != "" {
		c.SlowRequest = new(Duration)
		if err := c.SlowRequest.UnmarshalText([]byte(f.slow)); err != nil {
			return fmt.Errorf("--slow-request: %w", err)
		}
	}
	if f.audit != "" { // In the file, the path is relative to the node's directory.
		c.AuditLog, err = filepath.Abs(f.audit)
	}
	return err
}
