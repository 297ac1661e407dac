# curl, with one process for each request. clients.ts describes the input and the output.
set -o pipefail
while IFS='|' read -r mode method url file header; do
  args=(--silent --show-error --request "$method" "$url")
  [[ -z $header ]] || args+=(--header "$header")
  [[ -z $file ]] || args+=(--json "@$file")
  [[ $mode != chunked ]] || args+=(--header 'Transfer-Encoding: chunked')
  if [[ $mode == lines ]]; then
    curl --no-buffer "${args[@]}" 2>&1 && echo "end of stream"
  elif output=$(curl --write-out ' %{http_code}' "${args[@]}" 2>&1 | tr -d '\n'); then
    echo "${output##* } ${output% *}"
  else
    echo "error $output"
  fi
done
