// The certificate path check of the BoringSSL inside NIOSSL, which has no Swift interface outside a handshake.
#ifndef CCHAIN_H
#define CCHAIN_H
#include <stddef.h>
#include <stdint.h>

typedef enum __attribute__((enum_extensibility(closed))) {
    TernChainValid,
    TernChainExpired,
    TernChainUnknownAuthority,
    TernChainWrongUsage,
    TernChainTooLong,
    TernChainRefused,
} TernChain;

typedef enum __attribute__((enum_extensibility(closed))) {
    TernPurposeClient,
    TernPurposeServer,
} TernPurpose;

typedef struct {
    TernChain verdict;
    // Why the chain is not valid; static text.
    const char *reason;
    // The earliest expiry on the path of a valid chain, in seconds since 1970.
    int64_t until;
} TernChainResult;

// Checks a TLS peer's chain, leaf first. Chain and roots are DER certificates, one behind the other.
TernChainResult tern_check_chain(
    const uint8_t *chain, size_t chain_size, const uint8_t *roots, size_t roots_size, TernPurpose purpose,
    int64_t now);
#endif
