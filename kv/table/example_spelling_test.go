package table_test

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Address string

func (a Address) MarshalText() ([]byte, error) {
	return []byte(strings.ToLower(string(a))), nil
}

// A unique index also checks the marshaled form of a string that has no unmarshaling method.
func ExampleUniqueIndex_secondSpelling() {
	ctx, store, closeStore := openStore()
	defer closeStore()
	type Contact struct{ Address Address }
	contacts := table.New[int, Contact]("contacts")
	table.UniqueIndex(contacts, "address", func(c Contact) string { return string(c.Address) })
	check(table.Prepare(ctx, store, contacts))

	check(contacts.On(store).Put(ctx, 1, Contact{Address: "ann@x"}))
	err := contacts.On(store).Put(ctx, 2, Contact{Address: "Ann@x"})
	fmt.Println("refused:", errors.Is(err, table.ErrDuplicate))
	// Output: refused: true
}
