package receipt

// Has reports whether a receipt of the instance for b is retained.
func (s *Store) Has(instance string, b Batch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.receipts(instance, b)) > 0
}
