--uuid:ac6e3230-82b9-457d-9823-5d14a61ee5f4
Content-Id: <rootpart*ac6e3230-82b9-457d-9823-5d14a61ee5f4@example.jaxws.sun.com>
Content-Type: application/xop+xml;charset=utf-8;type="application/soap+xml"
Content-Transfer-Encoding: binary

<?xml version='1.0' encoding='UTF-8'?><S:Envelope xmlns:S="http://www.w3.org/2003/05/soap-envelope"><S:Body><S:Fault xmlns:ns4="http://schemas.xmlsoap.org/soap/envelope/"><S:Code><S:Value>S:Receiver</S:Value></S:Code><S:Reason><S:Text xml:lang="en">密码错误</S:Text></S:Reason></S:Fault></S:Body></S:Envelope>
--uuid:ac6e3230-82b9-457d-9823-5d14a61ee5f4--