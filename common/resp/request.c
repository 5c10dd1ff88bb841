#include "request.h"
#include "numbers.h"

#define HEAD_SIZE (1 + NUMBER_TEXT_SIZE + 2)

struct auth_request auth_request(struct slice user, struct slice password)
{
    if (!password.data)
        return (struct auth_request){.argc = 0};
    if (!user.data)
        return (struct auth_request){{slice_str("AUTH"), password}, 2};
    return (struct auth_request){{slice_str("AUTH"), user, password}, 3};
}

struct auth_request auth_request_configured(struct slice user, struct slice password)
{
    const struct slice absent = {NULL, 0};
    return auth_request(user.len > 0 ? user : absent, password.len > 0 ? password : absent);
}

static size_t head_print(char *to, char type, size_t count)
{
    to[0] = type;
    size_t len = 1 + format_u64(to + 1, count);
    memcpy(to + len, "\r\n", 2);
    return len + 2;
}

size_t request_size_max(const struct slice *argv, size_t argc)
{
    size_t size = HEAD_SIZE;
    for (size_t i = 0; i < argc; i++)
        size += HEAD_SIZE + argv[i].len + 2;
    return size;
}

size_t request_print(char *to, const struct slice *argv, size_t argc)
{
    size_t len = argc > 0 ? head_print(to, '*', argc) : 0;
    for (size_t i = 0; i < argc; i++) {
        len += head_print(to + len, '$', argv[i].len);
        if (argv[i].len > 0)
            memcpy(to + len, argv[i].data, argv[i].len);
        memcpy(to + len + argv[i].len, "\r\n", 2);
        len += argv[i].len + 2;
    }
    return len;
}

size_t request_print_select(char *to, uint16_t database)
{
    char number[NUMBER_TEXT_SIZE];
    struct slice argv[] = {slice_str("SELECT"), slice_from(number, format_u64(number, database))};
    return request_print(to, argv, 2);
}

void request_append(struct text *to, const struct slice *argv, size_t argc)
{
    text_grow(to, request_size_max(argv, argc), false);
    to->len += request_print(to->data + to->len, argv, argc);
}

void request_put_head(struct outbuf *out, char type, size_t count)
{
    char text[HEAD_SIZE];
    outbuf_append(out, text, head_print(text, type, count));
}

void request_put_word(struct outbuf *out, struct slice word)
{
    request_put_head(out, '$', word.len);
    outbuf_append(out, word.data, word.len);
    outbuf_append(out, "\r\n", 2);
}

void request_put(struct outbuf *out, const struct slice *argv, size_t argc)
{
    if (argc > 0)
        request_put_head(out, '*', argc);
    for (size_t i = 0; i < argc; i++)
        request_put_word(out, argv[i]);
}

void request_put_select(struct outbuf *out, uint16_t database)
{
    char text[REQUEST_SELECT_SIZE];
    outbuf_append(out, text, request_print_select(text, database));
}
