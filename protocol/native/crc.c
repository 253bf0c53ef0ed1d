/* CRC-32C for the loops that run without the GIL, and therefore cannot call Python's function for it.
 *
 * Compilers target the oldest processor of an architecture, which has no CRC instructions. So only one function here
 * contains them, and it is called only if the processor has them. Any other processor uses tables.
 */
#if defined(__x86_64__)
#include <cpuid.h>
#define CRC_TARGET __attribute__((target("sse4.2")))
#define crc_add_word __builtin_ia32_crc32di
#define crc_add_byte __builtin_ia32_crc32qi

static int detect_crc_instructions(void)
{
    unsigned eax, ebx, ecx, edx;
    return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_SSE4_2);
}

#elif defined(__AARCH64EL__)
/* Assembly, because the target attribute and the built-in functions differ between gcc and the versions of clang. */
#define CRC_TARGET

static inline uint64_t crc_add_word(uint64_t crc, uint64_t word)
{
    __asm__ volatile(".arch_extension crc\n\tcrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(word));
    return crc;
}

static inline uint32_t crc_add_byte(uint32_t crc, uint32_t byte)
{
    __asm__ volatile(".arch_extension crc\n\tcrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"(byte));
    return crc;
}

#if defined(__linux__)
#include <sys/auxv.h>
#ifndef HWCAP_CRC32
#define HWCAP_CRC32 (1 << 7) /* The headers of an old glibc lack it. */
#endif
#elif defined(__APPLE__)
#include <sys/sysctl.h>
#endif

static int detect_crc_instructions(void)
{
#if defined(__linux__)
    return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
#elif defined(__APPLE__)
    int is_present = 0;
    size_t size = sizeof is_present;
    return sysctlbyname("hw.optional.armv8_crc32", &is_present, &size, NULL, 0) == 0 && is_present;
#elif defined(__ARM_FEATURE_CRC32)
    return 1;
#else
    return 0;
#endif
}
#endif

#define CRC_POLYNOMIAL 0x82F63B78u
enum { CRC_SLICES = 16 };

/* Both are written once, before the module can be used, so threads read them without a lock. */
static int has_crc_instructions;
static uint32_t crc_tables[CRC_SLICES][256]; /* [n][byte] is the remainder of that byte followed by n zeros. */

static inline uint32_t crc_look_up_byte(uint32_t crc, uint8_t byte)
{
    return crc_tables[0][(uint8_t)crc ^ byte] ^ crc >> 8;
}

/* Needs the GIL. Python calls it again if the module is imported anew, perhaps while a thread computes a checksum. */
static void initialize_crc(void)
{
    static int is_initialized;
    if (is_initialized)
        return;
    is_initialized = 1;
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t remainder = byte;
        for (int bit = 0; bit < 8; bit++)
            remainder = remainder >> 1 ^ (remainder & 1 ? CRC_POLYNOMIAL : 0);
        crc_tables[0][byte] = remainder;
    }
    for (int zeros = 1; zeros < CRC_SLICES; zeros++)
        for (int byte = 0; byte < 256; byte++)
            crc_tables[zeros][byte] = crc_look_up_byte(crc_tables[zeros - 1][byte], 0);
#ifdef CRC_TARGET
    has_crc_instructions = detect_crc_instructions();
#endif
}

/* Slicing-by-16, for any byte order. Only four lookups of a step depend on the previous step, so they come last. */
static uint32_t crc_by_tables(const uint8_t *at, const uint8_t *end)
{
    uint32_t crc = UINT32_MAX;
    for (; end - at >= CRC_SLICES; at += CRC_SLICES) {
        uint32_t next = 0;
#pragma GCC unroll 12
        for (int i = 4; i < CRC_SLICES; i++)
            next ^= crc_tables[CRC_SLICES - 1 - i][at[i]];
#pragma GCC unroll 4
        for (int i = 0; i < 4; i++)
            next ^= crc_tables[CRC_SLICES - 1 - i][at[i] ^ (uint8_t)(crc >> 8 * i)];
        crc = next;
    }
    while (at < end)
        crc = crc_look_up_byte(crc, *at++);
    return ~crc;
}

#ifdef CRC_TARGET
CRC_TARGET static uint32_t crc_by_instructions(const uint8_t *at, const uint8_t *end)
{
    uint64_t crc = UINT32_MAX, word;
#pragma GCC unroll 4
    for (; end - at >= 8; at += 8) {
        memcpy(&word, at, 8);
        crc = crc_add_word(crc, word);
    }
    while (at < end)
        crc = crc_add_byte((uint32_t)crc, *at++);
    return ~(uint32_t)crc;
}
#endif

static inline uint32_t crc_of(const uint8_t *at, const uint8_t *end)
{
#ifdef CRC_TARGET
    if (has_crc_instructions)
        return crc_by_instructions(at, end);
#endif
    return crc_by_tables(at, end);
}

PyDoc_STRVAR(crc32c_doc, "crc32c(data, force_tables) -> int\n\nLets tests check the tables on a processor that does not need them.");

static PyObject *compute_crc32c(PyObject *Py_UNUSED(module), PyObject *args)
{
    Py_buffer data;
    int force_tables;
    if (!PyArg_ParseTuple(args, "y*p", &data, &force_tables))
        return NULL;
    const uint8_t *start = data.buf, *end = start + data.len;
    uint32_t crc = force_tables ? crc_by_tables(start, end) : crc_of(start, end);
    PyBuffer_Release(&data);
    return PyLong_FromUnsignedLong(crc);
}
