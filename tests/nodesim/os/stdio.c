/* The streams of stdio on simulated descriptors, and a process's standard output. */
#include <fcntl.h>
#include <stdarg.h>
#include "kernel.h"

struct console {
    struct file file;
    struct text line;
};

static ssize_t console_read(struct file *f, void *to, size_t len)
{
    return 0;
}

static ssize_t console_write(struct file *f, const void *from, size_t len)
{
    struct text *line = &((struct console *)f)->line;
    for (const char *at = from; at < (const char *)from + len; at++) {
        if (*at != '\n') {
            text_append(line, at, 1);
        } else if (line->len > 0) {
            on_output(f->owner->name, line->data);
            line->len = 0;
        }
    }
    return (ssize_t)len;
}

void console_open(struct process *p)
{
    static const struct file_ops ops = {console_read, .write = console_write};
    static const char *const names[] = {"stdin", "stdout", "stderr"};
    for (size_t i = 0; i < count_of(names); i++) {
        int fd = file_install(p, calloc(1, sizeof(struct console)), &ops, 0);
        FILE *stream = stream_open(fd, fd == 0 ? "r" : "w");
        setvbuf(stream, NULL, _IONBF, 0);
        *(FILE **)image_symbol(p->image, names[i]) = stream;
    }
}

static ssize_t stream_read(void *fd, char *to, size_t len)
{
    return os_read((int)(intptr_t)fd, to, len);
}

static ssize_t stream_write(void *fd, const char *from, size_t len)
{
    ssize_t put = os_write((int)(intptr_t)fd, from, len);
    return put < 0 ? 0 : put;
}

static int stream_close(void *fd)
{
    return os_close((int)(intptr_t)fd);
}

FILE *stream_open(int fd, const char *mode)
{
    const cookie_io_functions_t functions = {stream_read, stream_write, NULL, stream_close};
    return fd < 0 ? NULL : fopencookie((void *)(intptr_t)fd, mode, functions);
}

FILE *os_fopen(const char *path, const char *mode)
{
    int flags = mode[0] == 'r' ? O_RDONLY : O_WRONLY | O_CREAT | O_TRUNC;
    CHECK(mode[0] != 'a' && strchr(mode, '+') == NULL);
    return stream_open(os_open(path, flags), mode);
}

FILE *os_fdopen(int fd, const char *mode)
{
    return stream_open(fd, mode);
}

static int descriptor_print(int fd, const char *format, va_list args)
{
    char *text;
    int len = vasprintf(&text, format, args);
    bool written = os_write(fd, text, (size_t)len) == len;
    free(text);
    return written ? len : -1;
}

int os_dprintf(int fd, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = descriptor_print(fd, format, args);
    va_end(args);
    return len;
}

int os_printf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = descriptor_print(1, format, args);
    va_end(args);
    return len;
}

int os_puts(const char *text)
{
    return os_printf("%s\n", text);
}
