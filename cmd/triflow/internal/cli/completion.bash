# bash completion for triflow

_triflow() {
	# COMP_WORDS is also split at "=" and ":", so the line is split again.
	local line=${COMP_LINE:0:COMP_POINT} candidate
	local -a words
	read -ra words <<<"$line"
	[[ $line == *[[:space:]] ]] && words+=("")
	COMPREPLY=()
	while IFS=$'\t' read -r candidate _; do
		[[ $COMP_WORDBREAKS == *=* ]] && candidate=${candidate#*=}
		COMPREPLY+=("$candidate")
	done < <("${1/#\~/$HOME}" __complete -- "${words[@]:1}" 2>/dev/null)
}

complete -o default -F _triflow triflow
