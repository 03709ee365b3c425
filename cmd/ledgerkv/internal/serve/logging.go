package serve

import (
	"fmt"
	"io"
	"log/slog"
	"strings"

	"google.golang.org/grpc/grpclog"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// newLogHandler returns the handler of a node's log.
func newLogHandler(w io.Writer, c *config.Config, level slog.Leveler) slog.Handler {
	if !c.LogsJSON() {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
	}
	return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText})
}

// asInText writes durations, roles and the like as the text format does, and not as bare numbers.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind == slog.KindDuration || kind == slog.KindAny {
		if _, named := a.Value.Any().(fmt.Stringer); named {
			a.Value = slog.StringValue(fmt.Sprint(a.Value.Any()))
		}
	}
	return a
}

// logFailure returns the error that ends a node. In a JSON log it is a line of that log instead.
func logFailure(log *slog.Logger, c *config.Config, err error) error {
	if err == nil || !c.LogsJSON() {
		return err
	}
	log.Error("the node has failed", "err", err)
	return cli.Exit(cli.ExitFailed, nil)
}

// setProcessLog makes a node's log the one that libraries write to. It does nothing unless main has
// called CaptureLibraryLogs, as tests run many nodes in one process.
var setProcessLog = func(*slog.Logger) {}

// CaptureLibraryLogs sends gRPC's log to slog's default logger, where that of package log, and so of
// net/http, goes too. Call it before gRPC is used.
func CaptureLibraryLogs() {
	setProcessLog = slog.SetDefault
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, grpcErrors{}))
}

// grpcErrors receives gRPC's error log, which is all that gRPC prints by default.
type grpcErrors struct{}

func (grpcErrors) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if _, message, found := strings.Cut(text, "ERROR: "); found { // after the time
		text = message
	}
	// The etcd port's gateway logs this when a stream is refused before its first request. The client gets the reason.
	if text != "Failed to send request: EOF" {
		slog.Error(text, "library", "grpc")
	}
	return len(line), nil
}
