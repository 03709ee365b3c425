package instance

import (
	"reflect"
	"testing"
)

// A transport finds most of its handler's methods by type assertion, so the compiler misses an omission.
func TestTheRelayPassesEveryEventOn(t *testing.T) {
	events := reflect.TypeFor[receiver]()
	for i := range events.NumMethod() {
		name := events.Method(i).Name
		if _, ok := reflect.TypeFor[*relay]().MethodByName(name); !ok {
			t.Errorf("relay has no method %s", name)
		}
	}
}
