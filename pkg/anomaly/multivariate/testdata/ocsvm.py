"""Usage: python3 ocsvm.py > ocsvm.json"""
import json

import numpy as np
import sklearn
from sklearn.svm import OneClassSVM

random = np.random.default_rng(1)
rows = random.normal(2, 1, (50, 3)).round(2)
queries = random.normal(2, 2, (8, 3)).round(2)
cases = []
for kernel in ("rbf", "linear", "poly"):
    for nu in (0.05, 0.25, 0.75):  # rho need not be unique if nu * 50 is an integer
        model = OneClassSVM(kernel=kernel, nu=nu, gamma=0.25, coef0=1, degree=3, tol=1e-9).fit(rows)
        cases.append({"kernel": kernel, "nu": nu, "decisions": model.decision_function(queries).round(6).tolist()})
print(json.dumps({"sklearn": sklearn.__version__, "rows": rows.tolist(), "queries": queries.tolist(), "cases": cases}))
