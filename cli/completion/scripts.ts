// The completion scripts. Each passes the words before the cursor to `shoal __complete`, and never evaluates its output.
// That output is `files` or `words` on the first line, and then one candidate per line, with a tab before a description.

const BASH = `_shoal() {
  local line=\${COMP_LINE:0:COMP_POINT} words kind candidate
  # COMP_WORDS is also split at "=" and ":", and bash replaces only the text after those characters.
  read -ra words <<<"$line"
  [[ $line != *[[:space:]] ]] || words+=('')
  local last=\${words[\${#words[@]} - 1]}
  local kept=\${last%"\${last##*[=:]}"}
  COMPREPLY=()
  {
    read -r kind
    while IFS=$'\\t' read -r candidate _; do COMPREPLY+=("\${candidate#"$kept"}"); done
  } < <(shoal __complete "\${words[@]:1}" 2>/dev/null </dev/null)
  [[ $kind == files ]] || compopt +o default 2>/dev/null
  [[ \${COMPREPLY[0]-} != *= ]] || compopt -o nospace 2>/dev/null
  return 0
}
complete -o default -F _shoal shoal
`;

const ZSH = `#compdef shoal
_shoal() {
  local -a lines candidates
  lines=("\${(@f)$(shoal __complete "\${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null </dev/null)}")
  if [[ $lines[1] == files ]]; then
    compset -P '--[^=]#='
    _files
    return
  fi
  candidates=("\${(@)lines[2,-1]/$'\\t'/:}")
  if [[ $candidates[1] == *= ]]; then _describe shoal candidates -S ''; else _describe shoal candidates; fi
}
# The file is either loaded from fpath as the function itself, or sourced.
if [[ $funcstack[1] == _shoal ]]; then
  _shoal "$@"
else
  # A default zsh has not initialized its completion system.
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }
  compdef _shoal shoal
fi
`;

const FISH = `function __shoal_complete
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -e words[1]
    set -l current (commandline --current-token --cut-at-cursor)
    set -l lines (shoal __complete $words "$current" 2>/dev/null </dev/null)
    if test "$lines[1]" = files
        set -l flag (string match -r -- '^--[^=]*=' "$current")
        string join -- \\n "$flag"(__fish_complete_path (string replace -r -- '^--[^=]*=' '' "$current"))
    else
        set -e lines[1]
        string join -- \\n $lines
    end
end
complete -c shoal -f -a '(__shoal_complete)'
`;

export const SCRIPTS = { bash: BASH, zsh: ZSH, fish: FISH } as const;
