"""Usage: python3 iforest.py > iforest.json"""
import json

import numpy as np
import sklearn
from sklearn.ensemble import IsolationForest

random = np.random.default_rng(1)
# Rounding produces duplicates, and the last feature is constant.
rows = random.normal(0, [1, 0.2, 0], (60, 3)).round(1)
queries = random.normal(0, [2, 0.3, 1], (12, 3)).round(2)
forest = IsolationForest(n_estimators=5000, max_samples=32, random_state=1).fit(rows)
print(json.dumps({"sklearn": sklearn.__version__, "rows": rows.tolist(), "queries": queries.tolist(),
                  "scores": (-forest.score_samples(queries)).round(4).tolist()}))
