#include "CChain.h"

#include <CNIOBoringSSL_err.h>
#include <CNIOBoringSSL_x509.h>

// Returns NULL unless all bytes are certificates.
static STACK_OF(X509) *parse(const uint8_t *bytes, size_t size) {
    STACK_OF(X509) *all = sk_X509_new_null();
    for (const uint8_t *end = bytes + size; all && bytes < end;) {
        X509 *certificate = d2i_X509(NULL, &bytes, end - bytes);
        if (certificate && sk_X509_push(all, certificate)) continue;
        X509_free(certificate);
        sk_X509_pop_free(all, X509_free);
        return NULL;
    }
    return all;
}

static TernChain verdict(int error) {
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID: return TernChainExpired;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_INVALID_CA: return TernChainUnknownAuthority;
    case X509_V_ERR_INVALID_PURPOSE: return TernChainWrongUsage;
    case X509_V_ERR_PATH_LENGTH_EXCEEDED: return TernChainTooLong;
    default: return TernChainRefused;
    }
}

// Go decides the purpose by extended key usages alone, accepts "any", and refuses SHA-1 below the root.
static TernChainResult apply_rules_of_go(STACK_OF(X509) *path) {
    TernChainResult result = {TernChainValid, "", INT64_MAX};
    for (size_t i = 0; i < sk_X509_num(path); i++) {
        X509 *certificate = sk_X509_value(path, i);
        if (!(X509_get_extended_key_usage(certificate) & (XKU_SSL_CLIENT | XKU_ANYEKU))) {
            return (TernChainResult){TernChainWrongUsage, "", 0};
        }
        int digest = NID_undef;
        OBJ_find_sigid_algs(X509_get_signature_nid(certificate), &digest, NULL);
        if (i + 1 < sk_X509_num(path) && (digest == NID_sha1 || digest == NID_md5 || digest == NID_md4)) {
            return (TernChainResult){TernChainRefused, "insecure signature algorithm", 0};
        }
        int64_t end = 0;
        if (!ASN1_TIME_to_posix(X509_get0_notAfter(certificate), &end)) {
            return (TernChainResult){TernChainRefused, "malformed expiry", 0};
        }
        if (end < result.until) result.until = end;
    }
    return result;
}

static TernChainResult check(STACK_OF(X509) *chain, X509 *root, int64_t now) {
    TernChainResult result = {TernChainRefused, "out of memory", 0};
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    if (store && context && X509_STORE_add_cert(store, root)
        && X509_STORE_CTX_init(context, store, sk_X509_value(chain, 0), chain)) {
        // A trusted certificate need not be self-signed.
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
        X509_STORE_CTX_set_time_posix(context, 0, now);
        if (X509_verify_cert(context) == 1) {
            result = apply_rules_of_go(X509_STORE_CTX_get0_chain(context));
        } else {
            int error = X509_STORE_CTX_get_error(context);
            result = (TernChainResult){verdict(error), X509_verify_cert_error_string(error), 0};
        }
    }
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    return result;
}

TernChainResult tern_check_chain(
    const uint8_t *chain, size_t chain_size, const uint8_t *roots, size_t roots_size, int64_t now) {
    STACK_OF(X509) *presented = parse(chain, chain_size), *trusted = parse(roots, roots_size);
    TernChainResult result = {TernChainRefused, "malformed certificate", 0};
    // BoringSSL tries only the first root of a name, so each is offered alone.
    for (size_t i = 0; sk_X509_num(presented) > 0 && i < sk_X509_num(trusted); i++) {
        TernChainResult attempt = check(presented, sk_X509_value(trusted, i), now);
        if (i == 0 || attempt.verdict != TernChainUnknownAuthority) result = attempt;
        if (result.verdict == TernChainValid) break;
    }
    sk_X509_pop_free(presented, X509_free);
    sk_X509_pop_free(trusted, X509_free);
    // TLS on this thread reads the same queue of errors.
    ERR_clear_error();
    return result;
}
