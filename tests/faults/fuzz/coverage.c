/* Tells a fuzzer whether an input has reached code that none before it had: the compiler calls the first function at every
 * branch of what is compiled with -fsanitize-coverage=trace-pc. */
#include <stdint.h>

static uint8_t seen[1 << 16];
static int places;

void __sanitizer_cov_trace_pc(void)
{
    uintptr_t place = (uintptr_t)__builtin_return_address(0);
    uint8_t *known = seen + ((place ^ place >> 16) & 0xffff);
    places += !*known;
    *known = 1;
}

__attribute__((visibility("default"))) int places_reached(void)
{
    return places;
}
