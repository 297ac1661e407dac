"""requests or httpx, as the argument says. clients.ts describes the input and the output."""

import importlib
import sys
from pathlib import Path


def with_requests(session, mode, method, url, headers, body):
    response = session.request(method, url, headers=headers, data=body, stream=mode == "lines")
    if mode != "lines":
        return f"{response.status_code} {response.text.strip()}"
    for line in response.iter_lines():
        print(line.decode(), flush=True)
    return "end of stream"


def with_httpx(client, mode, method, url, headers, body):
    # The default timeout of five seconds is too short for a watch, and for a busy machine.
    options = {"headers": headers, "content": body, "timeout": None}
    if mode != "lines":
        response = client.request(method, url, **options)
        return f"{response.status_code} {response.text.strip()}"
    with client.stream(method, url, **options) as response:
        for line in response.iter_lines():
            print(line, flush=True)
    return "end of stream"


library = importlib.import_module(sys.argv[1])
if sys.argv[1] == "requests":
    client, send = library.Session(), with_requests
else:
    client, send = library.Client(), with_httpx

for request in sys.stdin:
    mode, method, url, file, header = request.rstrip("\n").split("|")
    headers = {"Content-Type": "application/json"}
    if header:
        headers.update([header.split(": ")])
    body = Path(file).read_bytes() if file else None
    if mode == "chunked":
        body = iter([body])
    try:
        print(send(client, mode, method, url, headers, body), flush=True)
    except Exception as error:
        print(f"error {error!r}", flush=True)
