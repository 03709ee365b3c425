package replica

// RetainingStore is retainingStore for the external tests.
var RetainingStore = retainingStore
