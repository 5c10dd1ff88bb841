#include "stack_symbols.h"
#include <elf.h>
#include <fcntl.h>
#include <link.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define OBJECTS_MAX 64
#define LINE_SIZE 256

/* A loaded ELF object; the first one is the executable. */
struct object {
    const char *name;
    uint64_t bias, start, end;
};

static struct object objects[OBJECTS_MAX];
static int object_count;

static int object_note(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct object *o = &objects[object_count];
    const char *slash = strrchr(info->dlpi_name, '/');
    *o = (struct object){slash ? slash + 1 : info->dlpi_name, info->dlpi_addr, UINT64_MAX, 0};
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW(Phdr) *part = &info->dlpi_phdr[i];
        uint64_t start = info->dlpi_addr + part->p_vaddr, end = start + part->p_memsz;
        if (part->p_type != PT_LOAD)
            continue;
        o->start = start < o->start ? start : o->start;
        o->end = end > o->end ? end : o->end;
    }
    return ++object_count == OBJECTS_MAX;
}

void stack_symbols_begin(void)
{
    object_count = 0;
    (void)dl_iterate_phdr(object_note, NULL);
}

/* ---- the program's symbols ---- */

struct symbols {
    const Elf64_Sym *all;
    size_t count;
    const char *names;
    size_t names_size;
};

/* Finds the symbol table in the mapped executable. An upgrade may have replaced the file, so every
 * offset is validated. */
static bool symbols_find(const uint8_t *file, size_t size, struct symbols *found)
{
    const Elf64_Ehdr *head = (const Elf64_Ehdr *)file;
    if (size < sizeof(*head) || memcmp(head->e_ident, ELFMAG, SELFMAG) != 0 ||
        head->e_shoff > size || head->e_shnum > (size - head->e_shoff) / sizeof(Elf64_Shdr))
        return false;
    const Elf64_Shdr *sections = (const Elf64_Shdr *)(file + head->e_shoff);
    for (int i = 0; i < head->e_shnum; i++) {
        const Elf64_Shdr *s = &sections[i], *text = &sections[s->sh_link];
        if (s->sh_type != SHT_SYMTAB || s->sh_link >= head->e_shnum || s->sh_offset > size ||
            s->sh_size > size - s->sh_offset || text->sh_offset > size ||
            text->sh_size > size - text->sh_offset || text->sh_size == 0)
            continue;
        *found = (struct symbols){(const Elf64_Sym *)(file + s->sh_offset),
                                  s->sh_size / sizeof(Elf64_Sym),
                                  (const char *)(file + text->sh_offset), text->sh_size};
        return found->names[found->names_size - 1] == '\0';
    }
    return false;
}

static struct symbols symbols_map(void)
{
    struct symbols found = {0};
    struct stat st;
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) != 0)
        return found;
    size_t size = (size_t)st.st_size;
    const uint8_t *file = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    close(fd);
    if (file == MAP_FAILED || !symbols_find(file, size, &found))
        return (struct symbols){0};
    return found; /* stays mapped: the process is about to exit */
}

static const Elf64_Sym *symbol_at(const struct symbols *s, uint64_t address)
{
    const Elf64_Sym *best = NULL;
    for (size_t i = 0; i < s->count; i++) {
        const Elf64_Sym *one = &s->all[i];
        if (ELF64_ST_TYPE(one->st_info) == STT_FUNC && one->st_name < s->names_size &&
            address >= one->st_value && address - one->st_value < one->st_size)
            best = one;
    }
    return best;
}

/* ---- lines ---- */

static const struct object *object_at(uint64_t address)
{
    for (int i = 0; i < object_count; i++) {
        if (address >= objects[i].start && address < objects[i].end)
            return &objects[i];
    }
    return NULL;
}

void stack_symbols_write(void *const *addresses, int count,
                         void (*write)(const char *text, size_t len))
{
    const struct symbols symbols = symbols_map();
    for (int i = 0; i < count; i++) {
        char line[LINE_SIZE];
        uint64_t address = (uint64_t)addresses[i];
        const struct object *o = object_at(address);
        uint64_t offset = address - (o ? o->bias : 0);
        /* A return address may be just past the end of a function whose last instruction is the
         * call. */
        const Elf64_Sym *symbol = o == objects ? symbol_at(&symbols, offset - 1) : NULL;
        int len = snprintf(line, sizeof(line), "%#lx %.100s+%#lx", address,
                           !o             ? "?"
                           : o == objects ? "slotwire"
                                          : o->name,
                           offset);
        if (symbol)
            len += snprintf(line + len, sizeof(line) - (size_t)len, " %.100s+%#lx",
                            symbols.names + symbol->st_name, offset - symbol->st_value);
        line[len] = '\n';
        write(line, (size_t)len + 1);
    }
}
