#include "doctor_drivers.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define ANY_ID 65535

void doctor_program_open(const struct doctor_files *files, struct doctor_program *program)
{
    char path[DOCTOR_PATH_SIZE];
    struct stat st;
    *program = (struct doctor_program){0};
    snprintf(path, sizeof(path), "%s/proc/self/exe", files->root);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    void *image = MAP_FAILED;
    if (fstat(fd, &st) == 0 && st.st_size > 0)
        image = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    if (image != MAP_FAILED)
        *program = (struct doctor_program){.image = image, .size = (size_t)st.st_size};
    close(fd);
}

void doctor_program_close(struct doctor_program *program)
{
    if (program->image != NULL)
        munmap((void *)program->image, program->size);
    *program = (struct doctor_program){0};
}

/* Returns the next NUL-terminated PMD info string after at, or NULL. */
static const char *line_next(const struct doctor_program *program, const char *at)
{
    /* Split in two so that the search does not match this literal. */
    static const char begin[] = "PMD_INFO_", rest[] = "STRING= {";
    const char *end = program->image + program->size;
    while (at != NULL && (at = memmem(at, (size_t)(end - at), begin, sizeof(begin) - 1)) != NULL) {
        at += sizeof(begin) - 1;
        if ((size_t)(end - at) > sizeof(rest) && memcmp(at, rest, sizeof(rest) - 1) == 0 &&
            memchr(at, '\0', (size_t)(end - at)) != NULL)
            return at;
    }
    return NULL;
}

bool doctor_program_has_drivers(const struct doctor_program *program)
{
    return line_next(program, program->image) != NULL;
}

static void value_read(const char *line, const char *key, char *value, size_t size)
{
    const char *at = strstr(line, key);
    value[0] = '\0';
    if (at == NULL)
        return;
    at += strlen(key);
    size_t len = strcspn(at, "\"");
    snprintf(value, size, "%.*s", (int)(len < size ? len : size - 1), at);
}

static void driver_read(const char *line, struct doctor_driver *driver)
{
    char modules[sizeof(driver->kernel_side)];
    value_read(line, "\"name\": \"", driver->name, sizeof(driver->name));
    value_read(line, "\"kmod\": \"", modules, sizeof(modules));
    value_read(line, "\"params\": \"", driver->arguments, sizeof(driver->arguments));
    /* The prefix "* " means that the list applies to all of the driver's devices. */
    snprintf(driver->kernel_side, sizeof(driver->kernel_side), "%s",
             modules + (strncmp(modules, "* ", 2) == 0 ? 2 : 0));
    driver->shares = strchr(modules, '&') != NULL;
}

static bool line_has_pci_id(const char *line, uint16_t vendor, uint16_t device)
{
    const char *at = strstr(line, "\"pci_ids\": [");
    unsigned id[2];
    while (at != NULL && (at = strchr(at + 1, '[')) != NULL)
        if (sscanf(at, "[%u, %u", &id[0], &id[1]) == 2 && id[0] == vendor &&
            (id[1] == device || id[1] == ANY_ID))
            return true;
    return false;
}

void doctor_driver_find(const struct doctor_program *program, uint16_t vendor, uint16_t device,
                        struct doctor_driver *driver)
{
    memset(driver, 0, sizeof(*driver));
    for (const char *line = program->image; (line = line_next(program, line)) != NULL;) {
        if (!line_has_pci_id(line, vendor, device))
            continue;
        driver_read(line, driver);
        return;
    }
}

void doctor_driver_named(const struct doctor_program *program, const char *name,
                         struct doctor_driver *driver)
{
    for (const char *line = program->image; (line = line_next(program, line)) != NULL;) {
        driver_read(line, driver);
        if (strcmp(driver->name, name) == 0)
            return;
    }
    memset(driver, 0, sizeof(*driver));
}

static bool words_have(const char *words, const char *word)
{
    size_t len = strlen(word);
    for (const char *at = words; len > 0 && *at != '\0'; at += strspn(at, " |&")) {
        size_t size = strcspn(at, " |&");
        if (size == len && memcmp(at, word, len) == 0)
            return true;
        at += size;
    }
    return false;
}

/* Not every driver lists all three userspace I/O drivers, and DPDK does not enforce the list. */
bool doctor_driver_takes(const struct doctor_driver *driver, const char *kernel_driver)
{
    return words_have(driver->kernel_side, kernel_driver) ||
           (!driver->shares && words_have("vfio-pci uio_pci_generic igb_uio", kernel_driver));
}
