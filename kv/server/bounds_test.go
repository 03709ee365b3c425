package server_test

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// TestElementsOfTransactionsCountEnough: what the client port counts for an element of a
// transaction is at least what it takes.
func TestElementsOfTransactionsCountEnough(t *testing.T) {
	operation := unsafe.Sizeof(kv.Op{}) + unsafe.Sizeof(kv.Txn{})
	require.LessOrEqual(t, operation, uintptr(rpc.ElementBytes))
	require.LessOrEqual(t, unsafe.Sizeof(kv.Compare{}), uintptr(rpc.ElementBytes))
}
