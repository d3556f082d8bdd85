#compdef triflow

_triflow() {
	local line
	local -a candidates
	for line in ${(f)"$(${~words[1]} __complete -- "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)"}; do
		candidates+=("${${line/$'\t'/:}%:}")
	done
	if (($#candidates)); then
		_describe triflow candidates
	else
		compset -P '--[^=]#='
		_files
	fi
}

if [[ $funcstack[1] == _triflow ]]; then # loaded from fpath
	_triflow "$@"
else
	compdef _triflow triflow
fi
