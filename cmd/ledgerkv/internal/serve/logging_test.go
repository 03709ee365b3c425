package serve

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/grpclog"
)

func TestARefusedGatewayStreamLogsNoError(t *testing.T) {
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))

	library := grpclog.NewLoggerV2(io.Discard, io.Discard, grpcErrors{})
	library.Errorf("Failed to send request: %v", io.EOF)
	require.Empty(t, logged.String())
	library.Errorf("Failed to send request: %v", io.ErrClosedPipe)
	require.Contains(t, logged.String(), io.ErrClosedPipe.Error())
}
