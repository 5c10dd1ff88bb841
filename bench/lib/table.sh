# Reads bench/benchmarks.txt for scripts/bench. A field's value is a list of shell words, which may use variables.
# The benchmarks run in the same shell, so all global names here start with "table_".
table_file=$root/bench/benchmarks.txt
table_fields='run needs builds packages settings nodes servers exports launcher'
table_names=()
declare -A table_text # by "NAME FIELD"; the summary counts as a field

# Uses no regular expressions, because Bash would compile them again for each line.
table_load() {
  local line number=0 name='' field=''
  while IFS= read -r line; do
    number=$((number + 1))
    case $line in
      '' | '#'*) continue ;;
      [a-z]*': '?*)
        name=${line%%:*} field=summary
        [ -z "${table_text[$name summary]:-}" ] || die "$table_file:$number: '$name' has a row already"
        table_names+=("$name")
        table_text[$name summary]=${line#*: }
        continue
        ;;
      '   '*) ;; # the field continues
      '  '*) line=${line:2} field=${line%% *} line=${line#"$field"} ;;
      *) field='' ;;
    esac
    [[ " $table_fields " == *" $field "* ]] ||
      die "$table_file:$number: expected 'NAME: SUMMARY', or two spaces and one of these fields: $table_fields"
    table_text[$name $field]+=${line#"${line%%[! ]*}"}$'\n'
  done < "$table_file"
}

# table_get NAME FIELD: sets table_value to the field's text.
table_get() {
  table_value=${table_text[$1 $2]:-}
}

# table_expand NAME FIELD [ARGUMENT...]: sets table_words to the field's words, in which "$@" stands for the arguments.
table_expand() {
  table_get "$1" "$2"
  shift 2
  eval "table_words=($table_value)"
}

# table_defaults_load NAME: sets table_defaults to the default of each setting.
table_defaults_load() {
  local word
  declare -gA table_defaults=()
  table_expand "$1" settings
  for word in "${table_words[@]}"; do
    [[ $word =~ ^[A-Z][A-Z0-9_]*= ]] || die "$table_file: the setting '$word' of '$1' is not NAME=DEFAULT"
    # shellcheck disable=SC2034  # scripts/bench reads it
    table_defaults[${word%%=*}]=${word#*=}
  done
}
