package evidence

// Drop is a period in which an instance of a service dropped spans.
type Drop struct {
	Entity string `json:"entity"`
	Range  Range  `json:"range"`
}
