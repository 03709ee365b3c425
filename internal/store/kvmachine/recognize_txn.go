package kvmachine

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// AsTxn returns the transaction in an entry, or one with its single operation on keys. It returns nil for any other
// command. The result refers to body.
func AsTxn(body []byte) *model.Txn {
	var c command
	if c.decode(body, config.HighestFormat) != nil {
		return nil
	}
	switch c.kind {
	case commandTxn:
		return &c.txn
	case commandPut, commandDelete, commandDeleteRange:
		return new(model.Do(c.op))
	}
	return nil
}
