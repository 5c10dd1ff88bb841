# shellcheck shell=bash
# Bash completion for slotwire. The directives and their values come from slotwire --help.
_slotwire() {
  local program=$1 word=$2 previous=$3 choices=''
  if [[ $word == -* ]]; then
    choices=$("$program" --help 2> /dev/null | sed -n 's/^  \(-., \)\{0,1\}\(--[a-z0-9-]*\).*/\2/p')
  elif [[ $previous == --* ]]; then
    choices=$("$program" --help 2> /dev/null | awk -v option="$previous" '
      /^  --/ { wanted = $1 == option; values = 0; if (wanted && $3 ~ /^(yes|no)[;)]/) { boolean = 1 } }
      wanted && $1 == "Values:" { $1 = ""; values = 1; boolean = 0 }
      values { print }
      END { if (boolean) print "yes no" }')
  elif [ "$COMP_CWORD" = 1 ] && [ -n "$word" ]; then
    choices=doctor
  fi
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$word")
}
complete -o default -F _slotwire slotwire
