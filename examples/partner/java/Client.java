import java.io.IOException;
import java.math.BigInteger;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.AlgorithmParameters;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.MessageDigest;
import java.security.PrivateKey;
import java.security.SecureRandom;
import java.security.Signature;
import java.security.spec.ECGenParameterSpec;
import java.security.spec.ECParameterSpec;
import java.security.spec.ECPrivateKeySpec;
import java.security.spec.EdECPrivateKeySpec;
import java.security.spec.NamedParameterSpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * A partner's program, complete: sign requests after RFC 9421, fetch events, answer queries, acknowledge.
 *
 * <pre>java Client.java http://127.0.0.1:8090 bank-icbc/1 bank-icbc.pem</pre>
 *
 * Java 17 and nothing else. The reader of JSON at the end is small: take the library of your house in its place.
 */
public final class Client {
    private static final SecureRandom RANDOM = new SecureRandom();

    /** A secret key: PEM as OpenSSL writes it, or the short form of {@code civilhub partner keygen}. */
    record Key(String algorithm, PrivateKey secret) {
        static Key read(String text) throws GeneralSecurityException {
            if (text.startsWith("-----BEGIN PRIVATE KEY")) {
                byte[] der = Base64.getMimeDecoder().decode(text.replaceAll("-----[A-Z ]+-----", ""));
                // The object identifier of Ed25519, 1.3.101.112, in DER.
                boolean edwards = new String(der, StandardCharsets.ISO_8859_1).contains("+ep");
                PrivateKey secret = KeyFactory.getInstance(edwards ? "Ed25519" : "EC").generatePrivate(new PKCS8EncodedKeySpec(der));
                return new Key(edwards ? "ed25519" : "ecdsa-p256-sha256", secret);
            }
            String[] parts = text.strip().split("-secret:", 2);
            byte[] seed = Base64.getDecoder().decode(parts[1]);
            return new Key(parts[0], switch (parts[0]) {
                case "ed25519" -> KeyFactory.getInstance("Ed25519")
                        .generatePrivate(new EdECPrivateKeySpec(NamedParameterSpec.ED25519, seed));
                case "ecdsa-p256-sha256" -> {
                    AlgorithmParameters curve = AlgorithmParameters.getInstance("EC");
                    curve.init(new ECGenParameterSpec("secp256r1"));
                    ECParameterSpec parameters = curve.getParameterSpec(ECParameterSpec.class);
                    yield KeyFactory.getInstance("EC").generatePrivate(new ECPrivateKeySpec(new BigInteger(1, seed), parameters));
                }
                default -> throw new GeneralSecurityException("this client does not sign with " + parts[0]);
            });
        }

        byte[] sign(String text) throws GeneralSecurityException {
            // P1363: r and s, 32 bytes each, as RFC 9421 wants them.
            Signature signer = Signature.getInstance(algorithm.equals("ed25519") ? "Ed25519" : "SHA256withECDSAinP1363Format");
            signer.initSign(secret);
            signer.update(text.getBytes(StandardCharsets.UTF_8));
            return signer.sign();
        }
    }

    /** What the hub says against a request. */
    static final class Problem extends RuntimeException {
        private static final long serialVersionUID = 1;

        Problem(Map<?, ?> told) {
            super(told.get("code") + " " + told.get("detail") + " (trace " + told.get("trace_id") + "): " + told.get("hint"));
        }
    }

    private final HttpClient http = HttpClient.newBuilder().connectTimeout(Duration.ofSeconds(10)).build();
    private final String base;
    private final String keyid;
    private final Key key;

    Client(String base, String keyid, Key key) {
        this.base = base.endsWith("/") ? base.substring(0, base.length() - 1) : base;
        this.keyid = keyid;
        this.key = key;
    }

    private static String nonce() {
        byte[] bytes = new byte[18];
        RANDOM.nextBytes(bytes);
        return Base64.getUrlEncoder().encodeToString(bytes);
    }

    /** The headers that make a request one of the owner of the key. */
    private Map<String, String> signed(String method, String url, byte[] body) throws GeneralSecurityException {
        Map<String, String> headers = new LinkedHashMap<>();
        String covered = "\"@method\" \"@target-uri\"";
        String lines = "\"@method\": " + method + "\n\"@target-uri\": " + url + "\n";
        if (body.length > 0) {
            byte[] digest = MessageDigest.getInstance("SHA-256").digest(body);
            String field = "sha-256=:" + Base64.getEncoder().encodeToString(digest) + ":";
            headers.put("content-digest", field);
            covered += " \"content-digest\"";
            lines += "\"content-digest\": " + field + "\n";
        }
        String parameters = "(" + covered + ");created=" + Instant.now().getEpochSecond() + ";keyid=\"" + keyid + "\";nonce=\""
                + nonce() + "\";alg=\"" + key.algorithm() + "\"";
        byte[] signature = key.sign(lines + "\"@signature-params\": " + parameters);
        headers.put("signature-input", "sig1=" + parameters);
        headers.put("signature", "sig1=:" + Base64.getEncoder().encodeToString(signature) + ":");
        return headers;
    }

    /** One request; tried again, with the same Idempotency-Key and a fresh signature, when the hub says that this helps. */
    Map<?, ?> call(String method, String path, Object body, String idempotencyKey)
            throws IOException, InterruptedException, GeneralSecurityException {
        String url = base + path;
        byte[] data = body == null ? new byte[0] : Json.write(body).getBytes(StandardCharsets.UTF_8);
        for (int attempt = 1;; attempt++) {
            HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(url)).timeout(Duration.ofSeconds(60));
            request.method(method, data.length == 0 ? HttpRequest.BodyPublishers.noBody() : HttpRequest.BodyPublishers.ofByteArray(data));
            signed(method, url, data).forEach(request::header);
            if (data.length > 0) {
                request.header("content-type", "application/json");
            }
            if (method.equals("POST")) {
                request.header("idempotency-key", idempotencyKey);
            }
            HttpResponse<String> answer = http.send(request.build(), HttpResponse.BodyHandlers.ofString(StandardCharsets.UTF_8));
            Map<?, ?> told = answer.body().isEmpty() ? Map.of() : (Map<?, ?>) Json.read(answer.body());
            if (answer.statusCode() < 300) {
                return told;
            }
            if (!Boolean.TRUE.equals(told.get("retryable")) || attempt == 5) {
                throw new Problem(told);
            }
            Thread.sleep(1000 * answer.headers().firstValueAsLong("retry-after").orElse(1));
        }
    }

    /** The bank's own books. Here: nobody has an account. */
    private static Map<String, Object> lookUp(Map<?, ?> query) {
        Map<String, Object> answer = new LinkedHashMap<>();
        answer.put("query_no", query.get("query_no"));
        answer.put("subject", query.get("subject"));
        answer.put("outcome", "NONE");
        answer.put("answers", List.of());
        return answer;
    }

    /** Whether no newer version of its object came before. A deletion is a version too; a change of person keys is none. */
    private static boolean holds(Map<List<Object>, String> highest, Map<?, ?> event) {
        if (List.of("person.merged", "person.split").contains(event.get("type"))) {
            return true;
        }
        String[] path = event.get("dataschema").toString().split("/"); // the hub's URL is not part of the key
        String version = Boolean.TRUE.equals(event.get("widens")) ? "v1" : path[path.length - 1];
        List<Object> name = List.of(event.get("source"), path[path.length - 2], version, event.get("subject"));
        String sequence = event.get("sequence").toString(), last = highest.get(name);
        if (last != null && sequence.compareTo(last) < 0) {
            return false;
        }
        highest.put(name, sequence);
        return true;
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 3) {
            System.err.println("usage: java Client.java <address of the hub> <keyid> <file of the secret key>");
            System.exit(2);
        }
        Client hub = new Client(arguments[0], arguments[1], Key.read(Files.readString(Path.of(arguments[2]))));
        Set<Object> done = new HashSet<>(); // in a real program: a table, for a delivery may come twice
        Map<List<Object>, String> highest = new HashMap<>(); // another table: the highest sequence of each object
        long after = 0;
        int answered = 0;
        for (boolean more = true; more;) {
            Map<?, ?> page = hub.call("GET", "/v1/events?after=" + after + "&limit=100", null, null);
            List<?> events = (List<?>) page.get("events");
            for (Object entry : events) {
                Map<?, ?> event = (Map<?, ?>) ((Map<?, ?>) entry).get("event");
                if (event == null) { // acknowledging gives it up: somebody must tell the department
                    Map<?, ?> why = (Map<?, ?>) ((Map<?, ?>) entry).get("withheld");
                    System.err.println("event " + ((Map<?, ?>) entry).get("cursor") + " is withheld: " + why.get("code") + " " + why.get("en"));
                    continue;
                }
                if (!done.add(event.get("deliveryid")) || !holds(highest, event)) {
                    continue;
                }
                Map<?, ?> record = (Map<?, ?>) ((Map<?, ?>) event.get("data")).get("record");
                if (event.get("type").toString().startsWith("asset-query.")) {
                    hub.call("POST", "/v1/answers", lookUp(record), nonce());
                    answered++;
                }
            }
            if (!events.isEmpty()) {
                after = ((Number) page.get("next")).longValue();
                hub.call("POST", "/v1/events/ack", Map.of("cursor", after), nonce());
            }
            more = Boolean.TRUE.equals(page.get("more"));
        }
        System.out.println(done.size() + " events, " + answered + " queries answered");
    }

    /** As much JSON as this program needs: objects are maps, lists are lists, whole numbers are longs. */
    static final class Json {
        private final String text;
        private int at;

        private Json(String text) {
            this.text = text;
        }

        static Object read(String text) {
            return new Json(text).value();
        }

        private char next() {
            while (Character.isWhitespace(text.charAt(at))) {
                at++;
            }
            return text.charAt(at);
        }

        private boolean eat(char wanted) {
            boolean found = next() == wanted;
            at += found ? 1 : 0;
            return found;
        }

        private Object value() {
            switch (next()) {
                case '{' -> {
                    Map<String, Object> map = new LinkedHashMap<>();
                    for (at++; !eat('}'); eat(',')) {
                        next();
                        String name = string();
                        eat(':');
                        map.put(name, value());
                    }
                    return map;
                }
                case '[' -> {
                    List<Object> list = new ArrayList<>();
                    for (at++; !eat(']'); eat(',')) {
                        list.add(value());
                    }
                    return list;
                }
                case '"' -> {
                    return string();
                }
                default -> {
                    int start = at;
                    while (at < text.length() && ",]} \n\r\t".indexOf(text.charAt(at)) < 0) {
                        at++;
                    }
                    String word = text.substring(start, at);
                    return switch (word) {
                        case "null" -> null;
                        case "true" -> true;
                        case "false" -> false;
                        default -> word.matches("-?[0-9]{1,18}") ? (Object) Long.valueOf(word) : new java.math.BigDecimal(word);
                    };
                }
            }
        }

        private String string() {
            StringBuilder read = new StringBuilder();
            for (at++; text.charAt(at) != '"'; at++) {
                char one = text.charAt(at);
                if (one != '\\') {
                    read.append(one);
                    continue;
                }
                one = text.charAt(++at);
                int escape = "bfnrt".indexOf(one);
                if (one == 'u') {
                    read.append((char) Integer.parseInt(text.substring(at + 1, at + 5), 16));
                    at += 4;
                } else {
                    read.append(escape < 0 ? one : "\b\f\n\r\t".charAt(escape));
                }
            }
            at++;
            return read.toString();
        }

        static String write(Object value) {
            if (value instanceof Map<?, ?> map) {
                List<String> members = new ArrayList<>();
                map.forEach((name, member) -> members.add(write(name) + ":" + write(member)));
                return "{" + String.join(",", members) + "}";
            }
            if (value instanceof List<?> list) {
                return "[" + String.join(",", list.stream().map(Json::write).toList()) + "]";
            }
            if (!(value instanceof String text)) {
                return String.valueOf(value);
            }
            StringBuilder written = new StringBuilder("\"");
            for (char one : text.toCharArray()) {
                if (one < ' ') {
                    written.append(String.format("\\u%04x", (int) one));
                } else {
                    written.append(one == '"' || one == '\\' ? "\\" : "").append(one);
                }
            }
            return written.append('"').toString();
        }
    }
}
