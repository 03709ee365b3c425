package load

import "encoding/binary"

// Transfer moves one unit from the account Keys[0] to the account Keys[1], in a serializable
// transaction that reads one after the other and is retried after conflicts. [Keys]
const Transfer Kind = "transfer"

// BalanceBytes is the size of an account's value.
const BalanceBytes = 8

// AddToBalance returns the value of an account after delta was added. Balances wrap around.
func AddToBalance(value []byte, delta int64) []byte {
	var balance [BalanceBytes]byte
	copy(balance[:], value)
	return binary.LittleEndian.AppendUint64(nil, binary.LittleEndian.Uint64(balance[:])+uint64(delta))
}
