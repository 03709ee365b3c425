package server_test

import "log/slog"

var silent = slog.New(slog.DiscardHandler)
