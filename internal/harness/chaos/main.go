package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/campaign"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	os.Exit(campaign.Command(ctx, os.Args[1:], os.Stdout, os.Stderr))
}
