// The default client of net/http. clients.ts describes the input and the output.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

func bodyOf(mode, file string) (io.Reader, error) {
	if file == "" {
		return nil, nil
	}
	if mode == "chunked" {
		return os.Open(file)
	}
	content, err := os.ReadFile(file)
	return bytes.NewReader(content), err
}

func send(mode, method, url, file, header string) (string, error) {
	body, err := bodyOf(mode, file)
	if err != nil {
		return "", err
	}
	request, err := http.NewRequest(method, url, body)
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	if name, value, found := strings.Cut(header, ": "); found {
		request.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if mode != "lines" {
		text, err := io.ReadAll(response.Body)
		return fmt.Sprintf("%d %s", response.StatusCode, bytes.TrimSpace(text)), err
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		fmt.Println(lines.Text())
	}
	return "end of stream", lines.Err()
}

func main() {
	requests := bufio.NewScanner(os.Stdin)
	for requests.Scan() {
		fields := strings.Split(requests.Text(), "|")
		result, err := send(fields[0], fields[1], fields[2], fields[3], fields[4])
		if err != nil {
			result = "error " + err.Error()
		}
		fmt.Println(result)
	}
}
