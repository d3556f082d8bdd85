package drain

// OtherID returns the ID of the overflow template of a service.
func OtherID(service string) ID { return makeID(service, "\x00"+Other) }
