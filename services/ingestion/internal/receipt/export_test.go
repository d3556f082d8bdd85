package receipt

// Has reports whether a receipt of the instance for b is retained.
func (w *Store) Has(instance string, b Batch) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.receipts(instance, b)) > 0
}
