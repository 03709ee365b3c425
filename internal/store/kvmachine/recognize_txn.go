package kvmachine

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// AsTxn returns the transaction in an entry, or one with its single operation on keys, or with the puts of a pack. It
// returns nil for any other command. The result refers to body.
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
	case commandPack:
		var txn model.Txn
		for _, put := range c.puts {
			if c.decode(put, config.HighestFormat) == nil {
				txn.Success = append(txn.Success, c.op)
			}
		}
		return &txn
	}
	return nil
}
