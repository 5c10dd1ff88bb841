#include "stack_symbols.h"
#include <dlfcn.h>
#include <fcntl.h>
#include <libelf.h>
#include <link.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr size_t LINE_SIZE = 256;

/* libelf allocates, so it runs at startup. The tables point into its mapping of the executable,
 * whose pages are read only after a crash. */
static Elf *executable;
static const Elf_Data *symbol_table, *symbol_names;

void stack_symbols_begin(void)
{
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    elf_version(EV_CURRENT);
    executable = elf_begin(fd, ELF_C_READ_MMAP, nullptr);
    for (Elf_Scn *section = nullptr; (section = elf_nextscn(executable, section));) {
        const Elf64_Shdr *header = elf64_getshdr(section);
        if (header && header->sh_type == SHT_SYMTAB) {
            symbol_table = elf_getdata(section, nullptr);
            symbol_names = elf_getdata(elf_getscn(executable, header->sh_link), nullptr);
        }
    }
    close(fd);
}

static const Elf64_Sym *function_at(uint64_t offset)
{
    if (!symbol_table || !symbol_names)
        return nullptr;
    const Elf64_Sym *symbols = symbol_table->d_buf, *found = nullptr;
    for (size_t i = 0; i < symbol_table->d_size / sizeof(*symbols); i++) {
        const Elf64_Sym *s = &symbols[i];
        if (ELF64_ST_TYPE(s->st_info) == STT_FUNC && s->st_name < symbol_names->d_size &&
            offset >= s->st_value && offset - s->st_value < s->st_size)
            found = s;
    }
    return found;
}

/* Returns the length of the line, which has no newline yet. */
static int address_print(char line[LINE_SIZE], void *pointer)
{
    uint64_t address = (uint64_t)pointer;
    struct dl_find_object object;
    /* Unlike dladdr(), this is async-signal-safe. */
    if (_dl_find_object(pointer, &object) != 0)
        return snprintf(line, LINE_SIZE, "%#lx ?+%#lx", address, address);
    const char *path = object.dlfo_link_map->l_name; /* empty for the executable */
    bool is_executable = path[0] == '\0';
    uint64_t offset = address - object.dlfo_link_map->l_addr;
    int len = snprintf(line, LINE_SIZE, "%#lx %.80s+%#lx", address,
                       is_executable ? "slotwire" : basename(path), offset);
    /* A return address may be just past the end of a function whose last instruction is the
     * call. */
    const Elf64_Sym *function = is_executable ? function_at(offset - 1) : nullptr;
    if (function)
        len += snprintf(line + len, LINE_SIZE - (size_t)len, " %.100s+%#lx",
                        (const char *)symbol_names->d_buf + function->st_name,
                        offset - function->st_value);
    return len;
}

void stack_symbols_write(void *const *addresses, int count,
                         void (*write)(const char *text, size_t len))
{
    for (int i = 0; i < count; i++) {
        char line[LINE_SIZE];
        int len = address_print(line, addresses[i]);
        line[len] = '\n';
        write(line, (size_t)len + 1);
    }
}
