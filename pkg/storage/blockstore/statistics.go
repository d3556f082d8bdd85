package blockstore

// Statistics returns the statistics that Options.Index returned for the block of a chunk. It returns
// nil if the chunk is unflushed, or if the block has no readable statistics. Corruption is reported.
func (st *Store) Statistics(p Location) []byte {
	st.mu.RLock()
	defer st.mu.RUnlock()

	if st.tail.contains(p) {
		return nil
	}

	s, h, err := st.locate(p)
	if err != nil || h.StatisticsSize == 0 {
		return nil
	}

	b, err := s.read(h.Offset+uint64(h.statisticsOffset()), int(h.StatisticsSize))
	if err == nil && checksum(b) != h.StatisticsChecksum {
		err = s.corruption(h.Offset, "statistics checksum mismatch")
	}
	if err != nil {
		st.report(err)
		return nil
	}
	return b
}

// openPruned is like openBlock, but applies q.Prune. It also returns nil if no chunk remains.
func (st *Store) openPruned(q *Query, p Location) *block {
	var statistics []byte
	if q.Prune != nil {
		statistics = st.Statistics(p)
	}
	if statistics == nil {
		return st.openBlock(p)
	}

	remaining, pruned := q.Prune(statistics)
	if pruned && len(remaining) == 0 {
		return nil
	}

	b := st.openBlock(p)
	if b != nil && pruned {
		b.remaining = remaining
	}
	return b
}
