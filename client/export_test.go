package client

import "time"

// Known is how many endpoints a client knows.
func Known(c *Client) int { return len(c.known()) }

// SetQuiet sets how long a node whose log is followed may say nothing.
func SetQuiet(c *Client, d time.Duration) { c.streamTimeout = d }

// SetRetryDefault sets the timeout that applies if Options.RetryTimeout is unset.
func SetRetryDefault(c *Client, d time.Duration) { c.opts.RetryTimeout = d }

// For the external tests.
const MaxBatchEntries = maxBatchEntries

func (o Options) Validate() error { return o.validate() }
