package browser

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const cause = "<img src=x> the mailbox is full"

// errLong has its cause in the middle.
var errLong = errors.New(strings.Repeat("sending the invoice: ", 9) + cause + strings.Repeat("; giving up", 15))

// inBackground runs a consumer until the returned function is called.
func (c *console) inBackground(consume func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- consume(ctx) }()
	return func() {
		cancel()
		require.ErrorIs(c.t, <-ended, context.Canceled)
	}
}

// openError checks that a list has only the beginning of errLong, and opens the rest.
func (c *console) openError(list string) {
	c.t.Helper()
	require.NotContains(c.t, c.text(list), cause)
	c.click(list+" summary", "whole error")
	c.await(list, errLong.Error())
	c.requireFitsAPhone()
}

func deadJobs(c *console) {
	c.apply(model.Append("invoices", []byte(`{"invoice": 17}`)))
	defer c.inBackground(func(ctx context.Context) error {
		opts := stream.WorkOptions{MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler)}
		return stream.New[[]byte]("invoices").Work(ctx, c.db, "sender", opts,
			func(context.Context, stream.Job[[]byte]) error { return errLong })
	})()
	c.reloadUntil("consumers?name=invoices", "#consumers a.late", "1")
	c.follow("#consumers a", "sender")
	c.await("#summary", "dead 1")
	require.NotContains(c.t, c.text("main"), "No jobs")
	c.shoot("dead-jobs")
	c.openError("#dead")
	c.follow("#dead a", "")
	c.await("h1", "in kv", "dead letter")
	c.await("#error", errLong.Error())
	c.await("#value", `"invoice": 17`)
	c.requireFitsAPhone()
	c.shoot("dead-job")
}

func deadMessages(c *console) {
	defer c.inBackground(func(ctx context.Context) error {
		opts := stream.Options{
			MaxAttempts: 1, OnFailure: stream.DeadLetter("failed"), Logger: slog.New(slog.DiscardHandler),
		}
		return stream.ConsumeWith(ctx, c.db, "invoices", "printer", opts,
			func(*txn.Tx, stream.Message) error { return errLong })
	})()
	c.reloadUntil("consumers?name=invoices", "main", "moves the messages that it skips")
	c.visit("stream?name=failed")
	c.await("#feed", `"invoice": 17`)
	c.openError("#feed")
	c.shoot("dead-messages")
}
