/* The HTTP request parser: the result refers only to the input, and does not depend on how the
 * input is split into segments. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "http_request.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Parses an exact copy, so that the sanitizer sees a read past the end. */
static enum http_status parse(const uint8_t *data, size_t size)
{
    struct http_request request;
    uint8_t *copy = malloc(size > 0 ? size : 1);
    if (copy == NULL)
        abort();
    memcpy(copy, data, size);
    enum http_status status = http_request_parse(slice_from(copy, size), &request);
    if (status == HTTP_OK) {
        CHECK(request.path.len > 0 && request.path.data[0] == '/');
        for (size_t i = 0; i < request.path.len; i++)
            CHECK(request.path.data[i] > ' ' && request.path.data[i] != '?');
        CHECK(request.query.data >= copy && request.query.data + request.query.len <= copy + size);
    }
    free(copy);
    return status;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum http_status whole = parse(data, size);
    CHECK(whole != HTTP_INCOMPLETE || size < HTTP_HEAD_MAX);
    for (size_t len = 0; len < size; len += 1 + size / 16) {
        enum http_status part = parse(data, len);
        CHECK(part == HTTP_INCOMPLETE || part == whole);
    }
    return 0;
}
