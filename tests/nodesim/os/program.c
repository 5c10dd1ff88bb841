/* Copies of the node's shared object, one for each running process, and their imports. An import is
 * bound to the function os_NAME if that exists, and stays as it is if it is listed here. A call of
 * any other fails the run, so that nothing of the real machine can enter it unnoticed. */
#include <dlfcn.h>
#include <execinfo.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <link.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <unistd.h>
#include "kernel.h"

#define IMPORTS_MAX 2048
#define CHUNK_BYTES 4096
#define FRAMES_MAX 24
#define PAGE_MAX 65536 /* of any architecture */

/* These depend only on their arguments. The streams of stdio come from os_fopen(). */
static const char pure[] =
    "mem[cmprs][!f]* __asan_* __sanitizer_* str* *printf *printf_chk __str*_chk __isoc*scanf "
    "__ctype_* to[lu]* "
    "__errno_location __stack_chk_fail *setjmp __longjmp_chk __tls_get_addr __cxa_finalize _ITM_* "
    "__gmon_start__ __sched_cpucount qsort* localeconv timegm gmtime_r inet_?to? getopt_long opt* "
    "bsearch dirname program_invocation_name sigaddset sigemptyset sigfillset getpagesize "
    "gai_strerror "
    "freeaddrinfo getnameinfo open_memstream fopencookie fclose fflush feof ferror fgets fputc "
    "fputs fread fwrite getc putc ungetc setvbuf a[cst]*[ns] atan2 cbrtf cos* sin* tan* exp floor "
    "fm[aio]* frexp ldexp llround log log10 modf pow sqrt _ZSt8to_chars* crc32_iscsi crc64_* "
    "lzf_* __mem*_chk "
    "__xpg_strerror_r __isoc*_strto* fseek ftell redisReader* freeReplyObject per_lcore_* "
    "_ZSt10from_chars* rte_eth_fp_ops LZ4_initStream LZ4_*_continue "
    "pcre2_* ceil* rint round trunc "
    "rte_mempool_ops_table rte_ring_init rte_ring_get_memsize* rte_net_crc_* rte_log_register*";

/* Calls that have no effect on what is simulated, and report success. */
static const char ignored[] =
    "sigaction signal sigprocmask pthread_sigmask pthread_*attr_* pthread_*_destroy sem_destroy "
    "sched_setaffinity sched_getscheduler setrlimit madvise posix_fadvise chmod fchmod fchown "
    "lchown geteuid getuid isatty prctl backtrace cap_get_proc srand setmntent __cxa_atexit "
    "pthread_key_delete rte_mempool_free rte_eal_get_runtime_dir";

struct chunk {
    char *at;
    size_t len;
    char bytes[CHUNK_BYTES];
};

static const char *image_path;
static struct image images[PROCESSES_MAX];
static char *traps; /* inaccessible, one byte for each of trap_names */
static const char *trap_names[IMPORTS_MAX];
static const void *trapped_at; /* the instruction of a failed UBSan check */

static bool is_listed(const char *list, const char *name)
{
    char pattern[64];
    for (int len; sscanf(list, "%63s%n", pattern, &len) == 1; list += len)
        if (fnmatch(pattern, name, 0) == 0)
            return true;
    return false;
}

static long succeed(void)
{
    return 0;
}

/* Returns NULL to keep the library's definition. */
static void *import_resolve(const char *symbol, size_t index)
{
    static void *known[IMPORTS_MAX];
    char name[128];
    CHECK(index < IMPORTS_MAX);
    if (trap_names[index] != NULL)
        return known[index];
    trap_names[index] = symbol;
    symbol += strncmp(symbol, "__real_", 7) == 0 || strncmp(symbol, "__wrap_", 7) == 0 ? 7 : 0;
    int len =
        snprintf(name, sizeof(name), "os_%s", symbol + (strncmp(symbol, "os_", 3) == 0 ? 3 : 0));
    if (strcmp(name + len - 2, "64") == 0)
        name[len - 2] = '\0';
    known[index] = dlsym(RTLD_DEFAULT, name);
    if (known[index] == NULL && !is_listed(pure, name + 3))
        known[index] = is_listed(ignored, name + 3) ? (void *)succeed : traps + 4 * index;
    return known[index];
}

static void imports_bind(const struct link_map *map)
{
    ElfW(Addr) entries[DT_NUM] = {0};
    for (const ElfW(Dyn) *d = map->l_ld; d->d_tag != DT_NULL; d++)
        if (d->d_tag < DT_NUM)
            entries[d->d_tag] = d->d_un.d_ptr;
    const ElfW(Sym) *symbols = (const void *)entries[DT_SYMTAB];
    const int tables[][2] = {{DT_RELA, DT_RELASZ}, {DT_JMPREL, DT_PLTRELSZ}};
    for (size_t i = 0; i < count_of(tables); i++) {
        const ElfW(Rela) *r = (const void *)entries[tables[i][0]];
        for (size_t left = entries[tables[i][1]] / sizeof(*r); left > 0; left--, r++) {
            size_t index = ELF64_R_SYM(r->r_info);
            if (index == 0 || symbols[index].st_shndx != SHN_UNDEF)
                continue;
            void *to = import_resolve((char *)entries[DT_STRTAB] + symbols[index].st_name, index);
            if (to != NULL)
                *(void **)(map->l_addr + r->r_offset) = to;
        }
    }
}

void *image_symbol(const struct image *image, const char *name)
{
    void *address = dlsym(image->handle, name);
    CHECK(address != NULL);
    return address;
}

/* Finds the last writable segment, which has the variables. */
static void variables_find(struct image *image)
{
    const ElfW(Ehdr) *file = (const void *)image->base;
    const ElfW(Phdr) *segment = (const void *)(image->base + file->e_phoff);
    for (unsigned i = 0; i < file->e_phnum; i++, segment++) {
        if (segment->p_type == PT_TLS)
            fail("simulator", "%s has thread-local variables that seams.h misses", image_path);
        if (segment->p_type == PT_LOAD && segment->p_flags & PF_W) {
            image->data = image->base + segment->p_vaddr;
            image->data_end = image->data + segment->p_memsz;
            uintptr_t end = (uintptr_t)image->data + segment->p_filesz;
            image->zeroes = (char *)((end + PAGE_MAX - 1) & -PAGE_MAX);
        }
    }
    for (char *at = image->data; at < image->data_end; at += CHUNK_BYTES) {
        struct chunk chunk = {at, smaller(CHUNK_BYTES, (size_t)(image->data_end - at)), {0}};
        if (at >= image->zeroes && memcmp(at, chunk.bytes, chunk.len) == 0)
            continue; /* no constructor has written here */
        memcpy(chunk.bytes, at, chunk.len);
        text_append(&image->initial, (char *)&chunk, sizeof(chunk));
    }
    char *const *locals = image_symbol(image, "image_thread_locals");
    image->locals = locals[0];
    image->locals_bytes = (size_t)(locals[1] - locals[0]);
    CHECK(image->locals_bytes <= THREAD_LOCALS_MAX);
    memcpy(image->initial_locals, image->locals, image->locals_bytes);
}

/* The dynamic linker loads a file only once, so each copy needs a file of its own. Lua hashes the
 * low 32 bits of static addresses, which an alignment of 4 GB makes the same in every run. */
static int file_copy(void)
{
    int from = open(image_path, O_RDONLY), copy = memfd_create("node", 0);
    ElfW(Ehdr) file;
    ElfW(Phdr) segments[32];
    size_t bytes = 0;
    CHECK(from >= 0 && pread(from, &file, sizeof(file), 0) == sizeof(file));
    CHECK(file.e_phnum <= count_of(segments));
    CHECK(pread(from, segments, sizeof(segments), (off_t)file.e_phoff) == sizeof(segments));
    for (ElfW(Phdr) *s = segments; s < segments + file.e_phnum; s++) {
        if (s->p_offset + s->p_filesz > bytes)
            bytes = s->p_offset + s->p_filesz;
        if (s->p_type == PT_LOAD && s->p_offset == 0)
            s->p_align = 1ull << 32;
    }
    for (ssize_t sent; bytes > 0; bytes -= (size_t)sent) {
        sent = sendfile(copy, from, NULL, bytes); /* stops early at a signal, such as SIGSTOP */
        CHECK(sent > 0);
    }
    CHECK(pwrite(copy, segments, sizeof(segments), (off_t)file.e_phoff) == sizeof(segments));
    close(from);
    return copy;
}

static void image_load(struct image *image)
{
    char path[32];
    struct link_map *map;
    int copy = file_copy();
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", getpid(), copy); /* gdb would hang on "self" */
    image->handle = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
    if (image->handle == NULL)
        fail("simulator", "cannot load %s: %s", image_path, dlerror());
    CHECK(dlinfo(image->handle, RTLD_DI_LINKMAP, &map) == 0);
    image->base = (char *)map->l_addr;
    imports_bind(map);
    variables_find(image);
}

struct image *image_reset(unsigned slot)
{
    struct image *image = &images[slot];
    const struct chunk *chunks = (struct chunk *)image->initial.data;
    CHECK(madvise(image->zeroes, (size_t)(image->data_end - image->zeroes), MADV_DONTNEED) == 0);
    for (size_t i = 0; i < image->initial.len / sizeof(*chunks); i++)
        memcpy(chunks[i].at, chunks[i].bytes, chunks[i].len);
    return image;
}

/* ---- crashes ---- */

void image_describe(const struct image *image, struct text *to, void *const *addresses, int count)
{
    struct text command = {0};
    char line[512];
    text_printf(&command, "addr2line -fipse '%s' 0", image_path);
    for (int i = 0; i < count; i++)
        if ((char *)addresses[i] > image->base && (char *)addresses[i] < image->data)
            text_printf(&command, " %tx", (char *)addresses[i] - image->base - 1);
    FILE *output = popen(command.data, "r");
    for (int i = 0; output != NULL && fgets(line, sizeof(line), output) != NULL; i++)
        if (i > 0)
            text_printf(to, "    %s", line);
    if (output != NULL)
        pclose(output);
    free(command.data);
}

void process_crash_with(const char *kind, const char *details)
{
    void *frames[FRAMES_MAX];
    struct text stack = {0};
    if (current == NULL || current->process->image == NULL)
        fail("simulator", "%s", kind);
    int count = backtrace(frames, FRAMES_MAX);
    for (int i = 0; i < count; i++) /* image_describe() expects return addresses */
        frames[i] = (char *)frames[i] + (frames[i] == trapped_at);
    image_describe(current->process->image, &stack, frames, count);
    fail(kind, "%s, thread %s\n%s%s", current->process->name, current->name,
         stack.len > 0 ? stack.data : "", details);
}

void process_crash(const char *kind)
{
    process_crash_with(kind, "");
}

void os_abort(void)
{
    process_crash("abort");
}

static void on_signal(int signal, siginfo_t *info, void *context)
{
    size_t trap = (size_t)((char *)info->si_addr - traps) / 4;
    if (signal == SIGSEGV && trap < IMPORTS_MAX)
        fail("simulator", "the node calls %s(), which is not simulated", trap_names[trap]);
    if (signal == SIGILL || signal == SIGTRAP) {
        trapped_at = info->si_addr;
        process_crash("undefined behaviour");
    }
    process_crash(signal == SIGXCPU ? "out of CPU time" : strsignal(signal));
}

void os_load(const char *path)
{
    static char stack[1 << 18];
    static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT, SIGXCPU};
    struct sigaction action = {.sa_sigaction = on_signal,
                               .sa_flags = SA_SIGINFO | SA_ONSTACK | (int)SA_RESETHAND};
    void *frame;
    image_path = path;
    traps = mmap(NULL, 4 * IMPORTS_MAX, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (unsigned slot = 1; slot < PROCESSES_MAX; slot++) /* slot 0 is the scenario's */
        image_load(&images[slot]);
    (void)backtrace(&frame, 1); /* its first call loads a library */
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    for (size_t i = 0; i < count_of(signals); i++)
        sigaction(signals[i], &action, NULL);
}
