#!/usr/bin/env bash
# @dagrejs/dagre 3.1.3: the graph height computed by layout() does not cover the points of unlabeled
# edges, so an SVG of that height clips edges routed around the outermost nodes.
# Exits non-zero if the output differs from the expected line below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
npm install --silent --no-audit --no-fund @dagrejs/dagre@3.1.3
output=$(node --input-type=module <<'JS'
import { Graph, layout } from "@dagrejs/dagre";
const g = new Graph().setGraph({ rankdir: "LR" });
const names = [..."abcdef"];
for (const name of names) g.setNode(name, { width: 100, height: 40 });
names.forEach((v, i) => names.slice(i + 1).forEach((w) => g.setEdge(v, w, {})));
layout(g);
const ys = g.edges().flatMap((e) => g.edge(e).points.map((p) => p.y));
console.log(`height ${g.graph().height}, edge y from ${Math.min(...ys)} to ${Math.max(...ys)}`);
JS
)
echo "$output"
[ "$output" = "height 285, edge y from -20 to 285" ]
